package httpquorum

import (
	"context"
	"sync"
)

// rowLocks has a lock for each ring position, so that writers of different keys never wait for each other.
type rowLocks struct {
	mu    sync.Mutex
	inUse map[uint64]*rowLock
}

// A rowLock exists while a call holds it or waits for it. Its channel serves the waiters in order, so that
// none of a busy key's writers starves.
type rowLock struct {
	position uint64
	held     chan struct{}
	users    int // guarded by rowLocks.mu
}

// lock waits until the caller holds position's lock, or ctx is done.
func (ls *rowLocks) lock(ctx context.Context, position uint64) (*rowLock, error) {
	l := ls.enter(position)
	select {
	case l.held <- struct{}{}:
		return l, nil
	case <-ctx.Done():
		ls.leave(l)
		return nil, ctx.Err()
	}
}

func (ls *rowLocks) unlock(l *rowLock) {
	<-l.held
	ls.leave(l)
}

func (ls *rowLocks) enter(position uint64) *rowLock {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.inUse[position]
	if l == nil {
		l = &rowLock{position: position, held: make(chan struct{}, 1)}
		ls.inUse[position] = l
	}
	l.users++
	return l
}

func (ls *rowLocks) leave(l *rowLock) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.users--
	if l.users == 0 {
		delete(ls.inUse, l.position)
	}
}
