package cms

import "github.com/distkit/distkit/internal/codec"

// readItems returns the rest of the payload, which holds the encoded items, and verifies the
// checksum and the secret.
func readItems(h codec.Header, r *codec.Reader, secret *[16]byte) ([]byte, error) {
	items, err := r.Next(r.Len())
	if err != nil {
		return nil, err
	}
	return items, r.Verify(h, secret)
}

// parseSlots decodes exactly n items from b into a set of at most k slots. The items must be
// distinct and in the order of sortSlots. parse decodes one item and returns the remaining bytes,
// along with a non-empty reason if the item is invalid.
func parseSlots[V uint64 | float64](kind codec.Kind, b []byte, k, n int, parse func(b []byte) (slot[V], []byte, string)) (slots[V], error) {
	s := newSlotsWithCapacity[V](n, k)
	last := slot[V]{}
	for i := range n {
		item, rest, why := parse(b)
		switch {
		case why != "":
			return s, codec.Corrupt(kind, "item %d %s", i, why)
		case s.find(item.hash) != nil:
			return s, codec.Corrupt(kind, "item %d is a duplicate", i)
		case i > 0 && !slotBefore(&last, &item):
			return s, codec.Corrupt(kind, "item %d is out of order", i)
		}
		s.insert(item)
		b = rest
		last = item
	}
	if len(b) != 0 {
		return s, codec.Corrupt(kind, "%d bytes after the items", len(b))
	}
	return s, nil
}

// parseKey decodes a length-prefixed key from b. If the input is invalid, why describes the
// problem.
func parseKey(b []byte) (key string, rest []byte, why string) {
	size, n := codec.Uvarint(b)
	b = b[n:]
	switch {
	case n == 0:
		return "", nil, "has a truncated or invalid length"
	case size > uint64(len(b)):
		return "", nil, "has a truncated key"
	}
	return string(b[:size]), b[size:], ""
}
