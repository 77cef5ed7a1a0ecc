package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// instance is an HTTP and gRPC client for one service instance.
type instance struct {
	url      string
	adminURL string
	conn     *grpc.ClientConn
}

// request sends an HTTP request and returns the response body. If the request fails or the body is
// empty, it returns the error or status as text.
func (i instance) request(ctx context.Context, apiKey, method, path, body string) string {
	r, err := http.NewRequestWithContext(ctx, method, i.url+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.Header.Set("API-Key", apiKey)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	result, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err.Error()
	case resp.StatusCode != http.StatusOK || len(result) == 0:
		return fmt.Sprint("HTTP ", resp.StatusCode)
	}
	return string(result)
}

// readTicker reads a ticker stream and returns its line count, or the failure, as text.
func (i instance) readTicker(ctx context.Context, apiKey string, lines int) string {
	result := i.request(ctx, apiKey, http.MethodGet, fmt.Sprint("/ticker/tea?lines=", lines), "")
	if n := strings.Count(result, "\n"); n > 0 {
		return fmt.Sprint(n, " lines")
	}
	return result
}

// call fetches a product's price over gRPC. On failure, it returns the status code as text.
func (i instance) call(ctx context.Context, apiKey, product string) string {
	price := new(wrapperspb.StringValue)
	ctx = metadata.AppendToOutgoingContext(ctx, "api-key", apiKey)
	if err := i.conn.Invoke(ctx, getMethod, wrapperspb.String(product), price); err != nil {
		return fmt.Sprint("gRPC ", status.Code(err))
	}
	return price.Value
}

// scrape returns the instance's metrics as text.
func (i instance) scrape(ctx context.Context) string {
	return instance{url: i.adminURL}.request(ctx, "", http.MethodGet, "/metrics", "")
}

// metric scrapes the instance and sums the named metric over the series that contain labels.
func (i instance) metric(ctx context.Context, name, labels string) (sum float64) {
	for line := range strings.Lines(i.scrape(ctx)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if strings.HasPrefix(series, name) && strings.Contains(series, labels) {
			v, _ := strconv.ParseFloat(value, 64)
			sum += v
		}
	}
	return sum
}

// fleet holds a client for each instance.
type fleet []instance

// read requests a price n times, rotating through the instances and alternating between HTTP and
// gRPC. It returns a tally of the results.
func (f fleet) read(ctx context.Context, apiKey, product string, n int) string {
	results := map[string]int{}
	for i := range n {
		to := f[i%len(f)]
		if i%2 == 0 {
			results[to.request(ctx, apiKey, http.MethodGet, "/prices/"+product, "")]++
		} else {
			results[to.call(ctx, apiKey, product)]++
		}
	}
	var counts []string
	for _, result := range slices.Sorted(maps.Keys(results)) {
		counts = append(counts, fmt.Sprint(results[result], " x ", result))
	}
	return strings.Join(counts, ", ")
}

// openTickers opens a ticker on every instance and returns the HTTP statuses. The streams stay open
// until it returns.
func (f fleet) openTickers(ctx context.Context, apiKey string) string {
	var statuses []string
	for _, i := range f {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, i.url+"/ticker/tea?lines=5000", nil)
		if err != nil {
			return err.Error()
		}
		r.Header.Set("API-Key", apiKey)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		statuses = append(statuses, fmt.Sprint("HTTP ", resp.StatusCode))
	}
	return strings.Join(statuses, ", ")
}

func (f fleet) metric(ctx context.Context, name, labels string) (sum float64) {
	for _, i := range f {
		sum += i.metric(ctx, name, labels)
	}
	return sum
}

// await polls until done returns true, for up to a minute.
func await(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !done() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, ctx.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}
