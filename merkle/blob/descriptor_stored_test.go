package blob_test

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle/blob"
)

func storedTypes(t testing.TB) (all []testkit.Stored) {
	for name, opts := range map[string][]blob.Option{"descriptor": nil, "BitTorrent v2": {blob.WithProfile(blob.BitTorrentV2)}} {
		_, d := newBlob(t, pattern(5000), opts...)
		all = append(all, testkit.Stored{Name: name, Value: &d})
	}
	return all
}

func TestStored(t *testing.T) { testkit.TestStored(t, storedTypes(t)...) }

func FuzzStored(f *testing.F) { testkit.FuzzStored(f, storedTypes(f)...) }
