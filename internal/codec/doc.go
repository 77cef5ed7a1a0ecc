// Package codec implements the envelope of every stored distkit type, and the errors that
// all decoders share. [The formats] describe the envelope byte by byte, and the rules that
// users rely on. Clocks have a smaller envelope, [Compact].
//
// A stored type implements [Encoder] and [Decoder]. This package implements the seven
// encoding methods and the order of all checks: length, magic, kind, number of parameters,
// alignment, length of the payload, padding, checksum, version, critical flags, parameters, payload.
//
// The fields of the header have a fixed size, so that ten lines in any language can read
// them. The payload of the large kinds begins at a multiple of 64, so that a file can be
// mapped and queried in place. The envelope is the same in every version, so the checksum
// decides between [ErrCorrupt] and [ErrNewerVersion]. The checksum detects damage, but not
// forgery.
//
// [Parse] compares the length in the header with the available bytes before it allocates
// anything. [Reader] does not know how many bytes will arrive, so its memory grows with the
// received bytes, to at most five times their number plus 64 KiB.
//
// [The formats]: https://github.com/distkit/distkit/blob/main/docs/formats.md#the-envelope
package codec
