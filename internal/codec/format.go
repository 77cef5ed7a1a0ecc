package codec

// Format describes the encodings that a type reads and writes: the kind, the versions of the
// layout and the critical flags.
type Format struct {
	Kind    Kind
	Version byte // the layout that is written, and the newest one that is read
	Oldest  byte // the oldest layout that is read
	Flags   byte // the critical flags that are understood
}

// check returns an error if this type cannot read an encoding with the sound header h.
func (f Format) check(h Header) error {
	switch {
	case h.Version > f.Version:
		return Newer(f.Kind.pkg(), "encoding of a %v has version %d, this release reads up to version %d", f.Kind, h.Version, f.Version)
	case h.Version < f.Oldest:
		return Corrupt(f.Kind, "version is %d, want at least %d", h.Version, f.Oldest)
	case h.Must&^f.Flags != 0:
		return Newer(f.Kind.pkg(), "encoding of a %v has critical flags %#02x, this release understands %#02x", f.Kind, h.Must, f.Flags)
	}
	return nil
}
