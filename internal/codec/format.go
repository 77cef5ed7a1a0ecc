package codec

// Format specifies the kind, layout versions and critical flags that a type supports.
type Format struct {
	Kind    Kind
	Version byte // the layout version that is written, and the newest that can be read
	Oldest  byte // the oldest layout version that can be read
	Flags   byte // the supported critical flags
}

// check returns an error if the header has an unsupported version or critical flag. The error is
// meaningful only if the encoding's checksum is valid.
func (f Format) check(h Header) error {
	switch {
	case h.Version > f.Version:
		return Newer(f.Kind.pkg(), "encoding of a %v has version %d, but this release reads up to version %d", f.Kind, h.Version, f.Version)
	case h.Version < f.Oldest:
		return Corrupt(f.Kind, "version is %d, want at least %d", h.Version, f.Oldest)
	case h.Must&^f.Flags != 0:
		return Newer(f.Kind.pkg(), "encoding of a %v has critical flags %#02x, but this release supports only %#02x", f.Kind, h.Must, f.Flags)
	}
	return nil
}
