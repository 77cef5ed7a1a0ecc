// Command sharedpeer is like peer for a Shared.
//
//	sharedpeer ADDRESS KIND NAME
//
// KIND selects the codec, "json" or "xml". The commands are "get KEY", "set KEY TEXT", "delete KEY",
// "renew KEY TTL" and "append KEY TEXT".
package main

import (
	"bufio"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

type note struct{ Text string }

type notes = redislru.Shared[string, note]

var commands = map[string]func(ctx context.Context, s *notes, args []string) (response string, err error){
	"get": get,
	"set": func(ctx context.Context, s *notes, args []string) (string, error) {
		return "done", s.Set(ctx, args[0], note{args[1]})
	},
	"delete": func(ctx context.Context, s *notes, args []string) (string, error) {
		return "done", s.Delete(ctx, args[0])
	},
	"renew": renew,
	"append": func(ctx context.Context, s *notes, args []string) (string, error) {
		n, err := s.Update(ctx, args[0], func(n note, _ bool) (note, lru.Action) { return note{n.Text + args[1]}, lru.Put })
		return n.Text, err
	},
}

func get(ctx context.Context, s *notes, args []string) (string, error) {
	before := s.Stats().Local.Loads
	n, err := s.Get(ctx, args[0])
	if errors.Is(err, lru.ErrNotFound) {
		return "absent", nil
	}
	if s.Stats().Local.Loads > before {
		return n.Text + " loaded", err
	}
	return n.Text + " cached", err
}

func renew(ctx context.Context, s *notes, args []string) (string, error) {
	ttl, err := time.ParseDuration(args[1])
	if err != nil {
		return "", err
	}
	found, err := s.Renew(ctx, args[0], ttl)
	return fmt.Sprint(found), err
}

func main() {
	if err := serve(); err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	// Nothing expires during a test, so only an invalidation can remove a local copy.
	opts := []redislru.Option{redislru.WithTTL(time.Hour), redislru.WithMaxStaleness(time.Hour), redislru.WithTimeout(time.Minute)}
	if os.Args[2] == "xml" {
		opts = append(opts, redislru.WithCodec(xml.Marshal, xml.Unmarshal))
	}
	s, err := redislru.NewShared[string, note](redis.NewClient(&redis.Options{Addr: os.Args[1]}), os.Args[3], 100, time.Hour, opts...)
	if err != nil {
		return err
	}

	ctx := context.Background()
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		response, err := commands[words[0]](ctx, s, words[1:])
		if err != nil {
			return err
		}
		fmt.Println(response)
	}
	return errors.Join(lines.Err(), s.Close(ctx))
}
