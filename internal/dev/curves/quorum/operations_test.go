package quorum

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/quorum"
)

// setting is a cluster configuration and its timing parameters. Each point starts with a new
// coordinator and no open connections.
type setting struct {
	name string
	cluster
	distance, deadline, duration time.Duration
}

var settings = []setting{
	{"near", cluster{workers: 5, service: 50 * ms}, ms, 500 * ms, 4 * time.Second},
	{"for minutes", cluster{workers: 2, service: 50 * ms}, ms, 500 * ms, 2 * time.Minute},
	{"slow replicas", cluster{workers: 600, service: 200 * ms}, ms, 500 * ms, 2 * time.Second},
	{"80 ms away", cluster{workers: 20, queue: 100, service: 10 * ms}, 80 * ms, 250 * ms, time.Second},
	{"200 ms away", cluster{workers: 5, queue: 25, service: 10 * ms}, 200 * ms, 500 * ms, 2 * time.Second},
	{"one slow replica", cluster{workers: 20, service: 10 * ms, slow: 400 * ms}, ms, 500 * ms, 3 * time.Second},
	{"one hangs behind a proxy", cluster{workers: 2, service: 10 * ms, slow: time.Hour, oneHost: true}, ms, time.Second, 24 * time.Second},
	{"one drops packets", cluster{workers: 2, service: 10 * ms, vanished: true}, ms, time.Second, 24 * time.Second},
	{"TLS", cluster{workers: 600, service: 200 * ms, secure: newTLSSetup(false)}, ms, 500 * ms, 2 * time.Second},
	{"HTTP2", cluster{workers: 600, service: 200 * ms, secure: newTLSSetup(true)}, ms, 500 * ms, 2 * time.Second},
}

// operation describes a read or write, for both distkit and the baseline.
type operation struct {
	write    bool
	opts     []quorum.Option
	fallback string // the baseline's fallback node
}

// check runs op in each setting named in curvesByName, filling in the rest of the curve from the
// setting.
func (op operation) check(t *testing.T, curvesByName map[string]curves.Curve) {
	for _, s := range settings {
		curve, ok := curvesByName[s.name]
		if !ok {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			curve.Capacity = s.capacity()
			curve.Distance = s.distance
			curve.Deadline = s.deadline
			curve.Duration = s.duration
			curve.Recovery = time.Second
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				c := s.startCoordinator(t, w, op.opts...)
				if op.write {
					return curves.Program{Request: c.write}
				}
				return curves.Program{Request: c.read}
			}
			curve.Plain = func(t *testing.T, w *curves.World) curves.Program {
				p := s.startBaseline(t, w)
				p.fallback = op.fallback
				if op.write {
					return curves.Program{Request: p.write}
				}
				return curves.Program{Request: p.read}
			}
			curves.Check(t, curve)
		})
	}
}

// Reasons for rule exceptions. Keep these in sync with docs/overload.md.
const (
	coldStart           = "the first calls wait for a host's first response and then arrive in a burst that overflows a 50 ms queue"
	lingeringReads      = "up to 128 reads linger at the slow replica, whereas the baseline cancels each one and reconnects"
	hedgeAfterRejection = "a hedged read calls the third replica only after a rejection, and then waits for it"
	awaitsOwner         = "the unresponsive owner and a fallback could still form a quorum"
)

func TestReads(t *testing.T) {
	operation{}.check(t, map[string]curves.Curve{
		"near":                     {Gate: []float64{2}},
		"for minutes":              {},
		"slow replicas":            {Gate: []float64{0.5}, Long: true},
		"80 ms away":               {Gate: []float64{0.5}, Long: true, Except: curves.Exception{Reason: coldStart, From: 0.9, Failed: 0.04}},
		"200 ms away":              {Gate: []float64{0.5}, Long: true, Except: curves.Exception{Reason: coldStart, From: 0.9, Failed: 0.08}},
		"one slow replica":         {Except: curves.Exception{Reason: lingeringReads, Work: 230}},
		"one hangs behind a proxy": {Except: curves.Exception{Reason: lingeringReads, Work: 200}},
		"one drops packets":        {},
		"TLS":                      {},
		"HTTP2":                    {},
	})
}

func TestHedgedReads(t *testing.T) {
	operation{opts: []quorum.Option{quorum.WithHedge(quorum.Hedge{})}}.check(t, map[string]curves.Curve{
		"near":        {Gate: []float64{2}, Long: true},
		"for minutes": {},
		"200 ms away": {
			// At 4x capacity, goodput varies from 33% to 68% of the baseline's between runs.
			Except: curves.Exception{Reason: hedgeAfterRejection, From: 0.9, Failed: 0.1, Goodput: 0.25},
		},
		"one slow replica":  {Except: curves.Exception{Reason: hedgeAfterRejection, Work: 1050}},
		"one drops packets": {Except: curves.Exception{Reason: hedgeAfterRejection, From: 0.9, Failed: 0.02, Work: 50}},
	})
}

func TestSloppyReads(t *testing.T) {
	operation{opts: []quorum.Option{quorum.WithSloppy(1)}}.check(t, map[string]curves.Curve{
		"near":              {},
		"200 ms away":       {Except: curves.Exception{Reason: coldStart, From: 0.9, Failed: 0.08}},
		"one drops packets": {Except: curves.Exception{Reason: awaitsOwner, From: 1.1, Wait: time.Second, Work: 720}},
	})
}

func TestWrites(t *testing.T) {
	operation{write: true}.check(t, map[string]curves.Curve{
		"near":                     {Gate: []float64{2}},
		"for minutes":              {},
		"slow replicas":            {},
		"200 ms away":              {Gate: []float64{0.5}, Long: true, Except: curves.Exception{Reason: coldStart, From: 0.9, Failed: 0.08}},
		"one slow replica":         {},
		"one hangs behind a proxy": {Gate: []float64{0.5}, Long: true},
		"one drops packets":        {},
		"TLS":                      {},
	})
}

func TestSloppyWrites(t *testing.T) {
	operation{write: true, opts: []quorum.Option{quorum.WithSloppy(1)}, fallback: "d"}.check(t, map[string]curves.Curve{
		"near":              {Gate: []float64{2}, Long: true},
		"200 ms away":       {Except: curves.Exception{Reason: coldStart, From: 0.9, Failed: 0.08}},
		"one drops packets": {},
	})
}
