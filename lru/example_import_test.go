package lru_test

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru"
)

// smallPool stands in for a database that rejects queries beyond its number of connections.
type smallPool struct {
	lru.Store[int, int]
	connections  int64
	inUse, saved atomic.Int64
}

func (db *smallPool) Save(context.Context, int, int) error {
	defer db.inUse.Add(-1)
	if db.inUse.Add(1) > db.connections {
		return fmt.Errorf("all %d connections are in use", db.connections)
	}
	time.Sleep(time.Millisecond)
	db.saved.Add(1)
	return nil
}

// An import uses three of the database's four connections, which leaves one for loads.
func ExampleBacking_maxSaves() {
	ctx := context.Background()
	db := &smallPool{connections: 4}
	c, err := lru.NewBacked(10_000, db, lru.Backing[int]{Writes: lru.WriteBehind, MaxSaves: 3})
	if err != nil {
		log.Fatal(err)
	}
	for row := range 100 {
		if err := c.Set(ctx, row, row*row); err != nil {
			log.Fatal(err)
		}
	}

	// Allow enough time to save the backlog, which can be DirtyLimit rows.
	shutdown, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := c.Close(shutdown); err != nil {
		log.Fatal(err)
	}
	fmt.Println("saved:", db.saved.Load(), "failed saves:", c.Stats().SaveErrors)
	// Output: saved: 100 failed saves: 0
}
