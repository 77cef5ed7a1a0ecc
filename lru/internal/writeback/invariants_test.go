//go:build invariants

package writeback

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
)

// Each kind of corruption must be detected by the next call that can change the Buffer.
func TestInvariantsDetectCorruption(t *testing.T) {
	type buffer = Buffer
	wait := func(b *buffer) { b.waiters = []*spaceWaiter{{}} }
	closed := func(b *buffer) { b.closed = true }
	aborted := func(b *buffer) { b.aborted = true }
	dequeue := func(b *buffer) { b.queues[0].keys = b.queues[0].keys[1:] }
	saving := func(b *buffer) { b.dirty[0].saving = 1 }
	for want, changes := range map[string][]func(*buffer){
		"-1 reservations":                {func(b *buffer) { b.reserved-- }},
		"wait for space after Close":     {wait, closed},
		"only 3 of 10 keys":              {wait},
		"not closed":                     {aborted},
		"aborted while 1 Close calls":    {closed, aborted, func(b *buffer) { b.closing++ }},
		"were not woken":                 {closed, func(b *buffer) { b.idle = make(chan struct{}) }, func(b *buffer) { clear(b.dirty) }},
		"aborted, but the timer is set":  {closed, aborted},
		"the pause ends at":              {func(b *buffer) { b.pausedUntil = time.Now() }},
		"counts 4 ready keys among 3":    {func(b *buffer) { b.queues[0].ready = 4 }},
		"queue 0 is due at":              {func(b *buffer) { b.next = time.Time{} }},
		"3 ready keys, but no batch":     {func(b *buffer) { b.queues[0].release() }},
		"is not dirty":                   {func(b *buffer) { delete(b.dirty, 0) }},
		"while it is being saved":        {saving},
		"queued twice":                   {func(b *buffer) { b.queues[1].push(b.dirty[0], b.next) }},
		"has 1 slow keys":                {func(b *buffer) { b.dirty[0].slow = true }},
		"but counts 0 and 1":             {func(b *buffer) { b.queues[0].readySlow++ }},
		"neither queued nor being saved": {dequeue},
		"being saved, but no batch":      {dequeue, saving},
		"1 writes, but 2 puts":           {func(b *buffer) { b.dirty[0].puts++ }},
		"not listed as overdue":          {func(b *buffer) { b.dirty[0].overdue++ }},
		"a flush waits for write 2":      {func(b *buffer) { b.dirty[0].flushes = []flushWaiter{{write: 2}} }},
		"but has 0 overdue saves":        {func(b *buffer) { b.overdue[0] = b.dirty[0] }},
		"separate dirty and overdue":     {func(b *buffer) { b.overdue[0] = &entry{overdue: 1} }},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := New(Config{Interval: time.Hour, Limit: 10})
				for key := range 3 {
					b.Put(key, Write{}, notReserved)
				}
				defer b.timer.Stop()
				for _, change := range changes {
					change(b)
				}
				testkit.BreaksInvariant(t, want, func() { b.Reserve(context.Background(), 1) })
			})
		})
	}
}
