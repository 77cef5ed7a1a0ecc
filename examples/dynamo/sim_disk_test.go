package main

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
)

// A simDisk holds a node's durable key-value data and a log of unsynced changes. A crash preserves
// the durable data and a random prefix of the log.
type simDisk struct {
	mu          sync.Mutex
	synced      map[string][]byte
	log         []simRecord // changes not yet applied to synced
	syncedCount int         // number of records already applied to synced
}

type simRecord struct {
	key   string
	value []byte // nil for a delete
}

// A diskFault is a bit set of injected disk faults.
type diskFault uint8

const (
	diskSlow diskFault = 1 << iota // syncs take 200 times as long
	diskFull                       // writes fail with ENOSPC
)

func (r simRecord) apply(data map[string][]byte) {
	data[r.key] = r.value
	if r.value == nil {
		delete(data, r.key)
	}
}

// sync makes the first upTo records durable.
func (d *simDisk) sync(upTo int) {
	if upTo <= d.syncedCount {
		return
	}
	for _, r := range d.log[:upTo-d.syncedCount] {
		r.apply(d.synced)
	}
	d.log = append([]simRecord(nil), d.log[upTo-d.syncedCount:]...)
	d.syncedCount = upTo
}

// simEngine implements storage.Engine on a simDisk.
type simEngine struct {
	sim    *sim
	name   string
	disk   *simDisk
	data   map[string][]byte
	closed bool
}

func (s *sim) open(dir string, _ storage.Fsync) (storage.Engine, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(dir+"/simulated", nil, 0o600); err != nil { // a node treats an empty directory as a new disk
		return nil, err
	}
	name := dir[strings.Index(dir, "node-"):]
	name = name[:strings.IndexByte(name, os.PathSeparator)]
	s.resume(name) // a restarted process is no longer hung
	s.mu.Lock()
	defer s.mu.Unlock()
	disk := s.disks[dir]
	if disk == nil {
		disk = &simDisk{synced: map[string][]byte{}}
		s.disks[dir] = disk
	}
	return &simEngine{sim: s, name: name, disk: disk, data: maps.Clone(disk.synced)}, nil
}

func (e *simEngine) Get(key string) ([]byte, bool, error) {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.closed {
		return nil, false, os.ErrClosed
	}
	value, ok := e.data[key]
	return value, ok, nil
}

func (e *simEngine) Put(key string, value []byte) (func() error, error) {
	return e.write(simRecord{key, value})
}

func (e *simEngine) Delete(key string) (func() error, error) { return e.write(simRecord{key, nil}) }

func (e *simEngine) write(r simRecord) (durable func() error, err error) {
	at, err := e.append(r)
	if err != nil {
		return nil, err
	}
	return func() error {
		if e.isDurable(at) {
			return nil
		}
		d := delay(e.sim.draw("sync " + e.name + r.key))
		if e.sim.bug != acksEarly {
			time.Sleep(d)
			for i := 1; i < 200 && e.sim.fault(e.name).disk&diskSlow != 0; i++ {
				time.Sleep(d)
			}
		}
		e.disk.mu.Lock()
		defer e.disk.mu.Unlock()
		if e.closed {
			return os.ErrClosed
		}
		if e.sim.bug != acksEarly {
			e.disk.sync(at)
		}
		return nil
	}, nil
}

// isDurable reports whether the log has been synced up to position at.
func (e *simEngine) isDurable(at int) bool {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	return at <= e.disk.syncedCount
}

// append adds a record to the log and returns its position.
func (e *simEngine) append(r simRecord) (at int, err error) {
	full := e.sim.fault(e.name).disk&diskFull != 0
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.closed {
		return 0, os.ErrClosed
	}
	if full {
		return 0, fmt.Errorf("%w: %w", storage.ErrReadOnly, syscall.ENOSPC)
	}
	r.apply(e.data)
	e.disk.log = append(e.disk.log, r)
	return e.disk.syncedCount + len(e.disk.log), nil
}

func (e *simEngine) Each(visit func(key string, value []byte) error) error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.closed {
		return os.ErrClosed
	}
	for key, value := range e.data {
		if err := visit(key, value); err != nil {
			return err
		}
	}
	return nil
}

func (e *simEngine) Stats() storage.Stats { return storage.Stats{} }

func (e *simEngine) Close(crashed bool) error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.closed {
		return nil
	}
	e.closed = true
	if lost := len(e.disk.log); crashed && lost > 0 {
		e.disk.log = e.disk.log[:lost-int(e.sim.draw("crash "+e.name)%uint64(lost+1))]
	}
	e.disk.sync(e.disk.syncedCount + len(e.disk.log))
	return nil
}

// bytes returns the total size of the keys and values on all simulated disks.
func (s *sim) bytes() (sum int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, disk := range s.disks {
		disk.mu.Lock()
		for key, value := range disk.synced {
			sum += len(key) + len(value)
		}
		for _, r := range disk.log {
			sum += len(r.key) + len(r.value)
		}
		disk.mu.Unlock()
	}
	return sum
}
