package frameworks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/quorum"
	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/stretchr/testify/assert"
)

// Caches and quorums keep working after a handler returns, when gin and fiber have reused the
// request's strings and context.
func TestBackgroundWork(t *testing.T) {
	for _, server := range []struct {
		name          string
		start         func(*testing.T, *rowService) (url string, shutdown func())
		reusedContext bool // unsupported, but it must not crash
	}{
		{"fiber", fiberRows(func(c fiber.Ctx) context.Context { return c.Context() }), false},
		{"gin", ginRows(func(c *gin.Context) context.Context { return c.Request.Context() }), false},
		{"fasthttp.RequestCtx", fiberRows(func(c fiber.Ctx) context.Context { return c.RequestCtx() }), true},
		{"gin.Context", ginRows(func(c *gin.Context) context.Context { return c }), true},
	} {
		for _, backing := range []lru.Backing[string]{
			{Writes: lru.WriteThrough},
			{Writes: lru.WriteBehind, FlushInterval: 5 * time.Millisecond},
		} {
			t.Run(fmt.Sprint(server.name, "/", backing.Writes), func(t *testing.T) {
				if server.reusedContext && invariants.Race {
					t.Skip("the framework resets its context without synchronization")
				}
				store := &flakyStore{t: t}
				s := &rowService{
					cache:  must(lru.NewBacked(8, store, backing)),
					quorum: must(quorum.New(2, 1, 2)),
				}
				url, shutdown := server.start(t, s)
				var clients sync.WaitGroup
				for seed := range uint64(8) {
					clients.Go(func() { requestRows(t, url, seed) })
				}
				clients.Wait()
				store.recovered.Store(true)
				shutdown()
				assert.NoError(t, s.quorum.Close(t.Context()))
				_ = s.cache.Flush(t.Context()) // it can report a failure from before the recovery
				assert.NoError(t, s.cache.Close(t.Context()))
				assert.Positive(t, store.writes.Load())
			})
		}
	}
}

func fiberRows(contextOf func(fiber.Ctx) context.Context) func(*testing.T, *rowService) (string, func()) {
	return func(t *testing.T, s *rowService) (string, func()) {
		app := fiber.New()
		app.Post("/:id/:action", func(c fiber.Ctx) error {
			return c.SendString(s.serve(contextOf(c), c.Params("action"), c.Params("id")))
		})
		return serveFiber(t, app), func() { assert.NoError(t, app.Shutdown()) }
	}
}

func ginRows(contextOf func(*gin.Context) context.Context) func(*testing.T, *rowService) (string, func()) {
	return func(_ *testing.T, s *rowService) (string, func()) {
		gin.SetMode(gin.ReleaseMode)
		router := gin.New()
		router.ContextWithFallback = true
		router.POST("/:id/:action", func(c *gin.Context) {
			c.String(http.StatusOK, "%s", s.serve(contextOf(c), c.Param("action"), c.Param("id")))
		})
		server := httptest.NewServer(router)
		return server.URL, server.Close
	}
}

// requestRows sends random requests, gives up on 20% of them, and checks every row that it receives.
// It deletes only keys that start with "temp".
func requestRows(t *testing.T, url string, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	client := &http.Client{Transport: new(http.Transport)}
	defer client.CloseIdleConnections()
	rows := 0
	for range 100 {
		action := []string{"get", "set", "delete", "replica"}[rng.IntN(4)]
		key := fmt.Sprint("user", rng.IntN(10))
		if action == "delete" || rng.IntN(2) == 0 {
			key = fmt.Sprint("temp", rng.IntN(10))
		}
		client.Timeout = time.Minute
		if rng.IntN(5) == 0 {
			client.Timeout = time.Millisecond
		}
		resp, err := client.Post(url+"/"+key+"/"+action, "", nil)
		if err != nil {
			assert.Equal(t, time.Millisecond, client.Timeout, "a patient client failed: %v", err)
			continue
		}
		row, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err == nil && len(row) > 0 {
			assert.Equal(t, rowOf(key), string(row), action)
			rows++
		}
	}
	assert.Positive(t, rows)
}

func rowOf(key string) string { return "row of " + key }

// rowService passes the framework's keys to a cache without copying them.
type rowService struct {
	cache  *lru.Backed[string, string]
	quorum *quorum.Coordinator
	reads  atomic.Int64
}

// serve returns the key's row after a successful read, and otherwise "". Store errors are expected.
func (s *rowService) serve(ctx context.Context, action, key string) (row string) {
	switch action {
	case "get":
		row, _ = s.cache.Get(ctx, key)
	case "set":
		_ = s.cache.Set(ctx, key, rowOf(key))
	case "delete":
		_ = s.cache.Delete(ctx, key)
	case "replica":
		row = s.readReplica(ctx, strings.Clone(key)) // the callback captures it
	}
	return row
}

// readReplica does an R = 1 read. An occasional replica call hangs.
func (s *rowService) readReplica(ctx context.Context, key string) string {
	result, _ := quorum.Read(ctx, s.quorum, []string{"a", "b"}, quorum.Op[string]{
		Call: func(ctx context.Context, _ quorum.Target) (string, error) {
			latency := time.Millisecond
			if s.reads.Add(1)%50 == 0 {
				latency = time.Second
			}
			select {
			case <-time.After(latency):
				return rowOf(key), nil
			case <-ctx.Done():
				return "", ctx.Err()
			}
		},
	})
	return result.Value
}

// flakyStore fails every fifth call until it has recovered. It reads its arguments only after a
// delay, and fails the test if a write reaches the wrong key.
type flakyStore struct {
	t             *testing.T
	calls, writes atomic.Int64
	recovered     atomic.Bool
}

func (s *flakyStore) call(ctx context.Context) error {
	time.Sleep(2 * time.Millisecond)
	if s.calls.Add(1)%5 == 0 && !s.recovered.Load() {
		return errors.New("store is down")
	}
	return ctx.Err()
}

func (s *flakyStore) Load(ctx context.Context, key string) (string, error) {
	err := s.call(ctx)
	return rowOf(key), err
}

func (s *flakyStore) Save(ctx context.Context, key, row string) error {
	err := s.call(ctx)
	assert.Equal(s.t, rowOf(key), row, "saved under another key")
	s.writes.Add(1)
	return err
}

func (s *flakyStore) Delete(ctx context.Context, key string) error {
	err := s.call(ctx)
	assert.Regexp(s.t, `^temp\d$`, key, "deleted another key")
	s.writes.Add(1)
	return err
}
