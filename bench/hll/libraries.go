package hll

import (
	datasketches "github.com/apache/datasketches-go/hll"
	axiom "github.com/axiomhq/hyperloglog"
	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/hll"
	segmentio "github.com/segmentio/go-hll"
)

// counter is a common interface for each library's sketch.
type counter interface {
	add(keys bar.Keys, i int)
	estimate() uint64
	// union merges sketches of the same library into a new one, and returns its estimate.
	union(parts []counter) uint64
	// rollup is like union, but decodes and merges one encoded sketch at a time.
	rollup(stored [][]byte) uint64
	encode() []byte
	// roundTrip encodes the sketch and decodes the result.
	roundTrip() counter
}

// library creates an empty sketch using one particular library.
type library func() counter

var ours = sketches()

func sketches(opts ...hll.Option) library {
	return func() counter { return sketch{bar.Must(hll.New(precision, opts...))} }
}

var peers = map[string]library{
	"axiomhq": func() counter { return axiomSketch{axiom.New14()} },
	"datasketches": func() counter {
		return &dataSketch{bar.Must(datasketches.NewHllSketch(precision, datasketches.TgtHllTypeHll8))}
	},
	"segmentio": func() counter { return newSegmentSketch() },
}

func denseAxiom() counter { return axiomSketch{axiom.NewNoSparse()} }

type sketch struct{ *hll.Sketch }

func (s sketch) add(keys bar.Keys, i int) { s.AddString(keys.String(i)) }
func (s sketch) estimate() uint64         { return s.Estimate() }

func (sketch) union(parts []counter) uint64 {
	all := make([]*hll.Sketch, len(parts))
	for i, p := range parts {
		all[i] = p.(sketch).Sketch
	}
	return bar.Must(hll.Union(all...)).Estimate()
}

func (sketch) rollup(stored [][]byte) uint64 {
	u := bar.Must(hll.New(precision))
	for _, data := range stored {
		var part hll.Sketch
		bar.Check(part.UnmarshalBinary(data))
		bar.Check(u.Merge(&part))
	}
	return u.Estimate()
}

func (s sketch) encode() []byte { return bar.Must(s.MarshalBinary()) }

func (s sketch) roundTrip() counter {
	r := new(hll.Sketch)
	bar.Check(r.UnmarshalBinary(s.encode()))
	return sketch{r}
}

// incrementalSketch computes a union with one Merge call per part, like a caller that receives the
// parts one at a time.
type incrementalSketch struct{ sketch }

func incremental() counter { return incrementalSketch{ours().(sketch)} }

func (incrementalSketch) union(parts []counter) uint64 {
	u := bar.Must(hll.New(precision))
	for _, p := range parts {
		bar.Check(u.Merge(p.(incrementalSketch).Sketch))
	}
	return u.Estimate()
}

type axiomSketch struct{ *axiom.Sketch }

func (s axiomSketch) add(keys bar.Keys, i int) { s.Insert(keys.Bytes(i)) }
func (s axiomSketch) estimate() uint64         { return s.Estimate() }

func (axiomSketch) union(parts []counter) uint64 {
	u := axiom.New14()
	for _, p := range parts {
		bar.Check(u.Merge(p.(axiomSketch).Sketch))
	}
	return u.Estimate()
}

func (axiomSketch) rollup(stored [][]byte) uint64 {
	u := axiom.New14()
	for _, data := range stored {
		var part axiom.Sketch
		bar.Check(part.UnmarshalBinary(data))
		bar.Check(u.Merge(&part))
	}
	return u.Estimate()
}

func (s axiomSketch) encode() []byte { return bar.Must(s.MarshalBinary()) }

func (s axiomSketch) roundTrip() counter {
	r := new(axiom.Sketch)
	bar.Check(r.UnmarshalBinary(s.encode()))
	return axiomSketch{r}
}

type dataSketch struct{ datasketches.HllSketch }

func (s *dataSketch) add(keys bar.Keys, i int) { bar.Check(s.UpdateString(keys.String(i))) }
func (s *dataSketch) estimate() uint64         { return uint64(bar.Must(s.GetEstimate())) }

func (*dataSketch) union(parts []counter) uint64 {
	u := bar.Must(datasketches.NewUnion(precision))
	for _, p := range parts {
		bar.Check(u.UpdateSketch(p.(*dataSketch).HllSketch))
	}
	return estimateUnion(u)
}

func (*dataSketch) rollup(stored [][]byte) uint64 {
	u := bar.Must(datasketches.NewUnion(precision))
	for _, data := range stored {
		bar.Check(u.UpdateSketch(bar.Must(datasketches.NewHllSketchFromSlice(data, true))))
	}
	return estimateUnion(u)
}

// estimateUnion calls GetResult first, because Union.GetEstimate ignores merges of dense sketches.
func estimateUnion(u datasketches.Union) uint64 {
	result := bar.Must(u.GetResult(datasketches.TgtHllTypeHll8))
	return uint64(bar.Must(result.GetEstimate()))
}

func (s *dataSketch) encode() []byte { return bar.Must(s.ToCompactSlice()) }

func (s *dataSketch) roundTrip() counter {
	return &dataSketch{bar.Must(datasketches.NewHllSketchFromSlice(s.encode(), true))}
}

type segmentSketch struct{ segmentio.Hll }

func newSegmentSketch() *segmentSketch {
	return &segmentSketch{bar.Must(segmentio.NewHll(segmentio.Settings{
		Log2m: precision, Regwidth: 6, ExplicitThreshold: segmentio.AutoExplicitThreshold, SparseEnabled: true,
	}))}
}

func (s *segmentSketch) add(keys bar.Keys, i int) { s.AddRaw(xxhash.Sum64String(keys.String(i))) }
func (s *segmentSketch) estimate() uint64         { return s.Cardinality() }

func (*segmentSketch) union(parts []counter) uint64 {
	u := newSegmentSketch()
	for _, p := range parts {
		u.Union(p.(*segmentSketch).Hll)
	}
	return u.Cardinality()
}

func (*segmentSketch) rollup(stored [][]byte) uint64 {
	u := newSegmentSketch()
	for _, data := range stored {
		u.Union(bar.Must(segmentio.FromBytes(data)))
	}
	return u.Cardinality()
}

func (s *segmentSketch) encode() []byte { return s.ToBytes() }

func (s *segmentSketch) roundTrip() counter {
	return &segmentSketch{bar.Must(segmentio.FromBytes(s.encode()))}
}
