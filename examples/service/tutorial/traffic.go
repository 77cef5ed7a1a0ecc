package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// balancer holds the instance URLs and distributes requests among them round-robin.
type balancer []string

// send sends the ith request and returns the response body, or the status if it is not 200.
func (b balancer) send(ctx context.Context, i int, customer, method, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, b[i%len(b)]+path, nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Account", customer)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return resp.Status, err
	}
	return strings.TrimSpace(string(body)), err
}

// read requests the price of tea repeatedly as the given customer, and returns a tally of the
// results.
func (b balancer) read(ctx context.Context, customer string, times int) (string, error) {
	results := map[string]int{}
	for i := range times {
		result, err := b.send(ctx, i, customer, http.MethodGet, "/prices/tea")
		if err != nil {
			return "", err
		}
		results[result]++
	}
	var counts []string
	for _, result := range slices.Sorted(maps.Keys(results)) {
		counts = append(counts, fmt.Sprintf("%d x %s", results[result], result))
	}
	return strings.Join(counts, ", "), nil
}

// report sends the tutorial's traffic and prints the results.
func (o options) report(ctx context.Context, out io.Writer, b, admin balancer, db *database) error {
	for _, c := range []struct {
		name  string
		times int
	}{{"ann", 100}, {"bob", 10}} {
		results, err := b.read(ctx, c.name, c.times)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s sends %d requests: %s\n", c.name, c.times, results)
	}
	fmt.Fprintln(out, "database reads:", db.reads.Load())

	switch {
	case o.step == len(steps)-1:
		return admin.printMetrics(ctx, out)
	case o.instances > 1 && !o.outage:
		return b.changePrice(ctx, out)
	}
	return nil
}

// staleness slightly exceeds the default for redislru.WithMaxStaleness.
const staleness = 2100 * time.Millisecond

func (b balancer) changePrice(ctx context.Context, out io.Writer) error {
	if _, err := b.send(ctx, 0, "sue", http.MethodPut, "/prices/tea?price=$5"); err != nil {
		return err
	}
	time.Sleep(staleness)
	results, err := b.read(ctx, "sue", 10)
	if err == nil {
		fmt.Fprintln(out, "sue sets the price to $5, waits two seconds, and sends 10 requests:", results)
	}
	return err
}

// printMetrics prints the first instance's metrics, without the comment lines.
func (b balancer) printMetrics(ctx context.Context, out io.Writer) error {
	text, err := b.send(ctx, 0, "", http.MethodGet, "/metrics")
	for line := range strings.SplitSeq(text, "\n") {
		if !strings.HasPrefix(line, "#") {
			fmt.Fprintln(out, line)
		}
	}
	return err
}
