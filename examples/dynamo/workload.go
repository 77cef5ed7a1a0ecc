package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/distkit/distkit/examples/internal/input"
)

// A Workload is a set of initial items and a stream of requests, both derived from the input.
type Workload struct {
	Name   string
	Format string // the detected input format; empty for the default input
	Items  []Item // written once, before the traffic starts
	// Traffic returns an endless sequence of requests for one client. worker is the client's index,
	// and workers is the total number of clients.
	Traffic func(worker, workers int) iter.Seq[Request]
}

// An Item is a key and its initial value.
type Item struct {
	Key   string
	Value []byte
}

// A Verb is a type of request.
type Verb uint8

const (
	// Read reads the key.
	Read Verb = iota
	// Visit is randomly either a Read or an Update; see visitWriteFraction.
	Visit
	// Update reads the set stored at the key, adds the request's Mark, and writes it back.
	Update
	// Delete deletes the key.
	Delete
)

// A Request is one client operation.
type Request struct {
	Verb Verb
	Key  string
	Mark string // the client's name, which Update adds to the set
}

// maxValue is the maximum item size. Longer files and lines are truncated.
const maxValue = 64 << 10

// Values for wordWorkload's lines argument.
const (
	lineItems = true  // each line of a single text is an item
	fileItems = false // each text is an item
)

//go:embed testdata/sample.txt
var sample []byte

// openWorkload builds a workload of at most maxItems items from the file at path, or from standard
// input if path is "-". The input can be an access log in Common or Combined Log Format, or any
// text. If path is empty, it uses the Go source tree.
func openWorkload(path string, stdin io.Reader, maxItems int) (*Workload, error) {
	if path == "" {
		return sourceTreeWorkload(maxItems)
	}
	name := filepath.Base(path)
	if path == "-" {
		name = "standard input"
	}
	var text []byte
	var log []input.Access
	lines, logged := 0, 0
	for line, err := range input.Lines(stdin, path) {
		if err != nil {
			return nil, fmt.Errorf("-input: %w", err)
		}
		lines++
		text = append(append(text, line.Text...), '\n')
		if access, err := input.ParseAccess(line.Text); err == nil {
			logged++
			if access.Method != "" {
				log = append(log, access)
			}
		}
	}
	var w *Workload
	format := "text, one request per word"
	if 2*logged >= lines { // go by majority: logs can have stray lines, and text can quote a log
		format = "an access log"
		w = accessLogWorkload(name, log, maxItems)
	} else {
		w = wordWorkload(name, []Item{{Key: name, Value: text}}, lineItems, maxItems)
	}
	if w == nil {
		return nil, fmt.Errorf("-input: %s contains no words or requests", name)
	}
	w.Format = format
	return w, nil
}

// sourceTreeWorkload builds a workload from the files in GOROOT/src. Each file is an item, and each
// word is a request for a key whose value is the set of directories containing that word. Word
// frequencies are highly skewed, like key popularity in real workloads.
func sourceTreeWorkload(maxItems int) (*Workload, error) {
	root, err := goroot()
	if err != nil {
		return wordWorkload("sample text", []Item{{Key: "sample.txt", Value: sample}}, lineItems, maxItems), nil
	}
	var paths []string
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.HasSuffix(path, ".go") {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var items []Item
	step := max(1, len(paths)/maxItems)
	for i := 0; i < len(paths) && len(items) < maxItems; i += step {
		data, err := os.ReadFile(paths[i])
		if err != nil {
			return nil, err
		}
		key, err := filepath.Rel(root, paths[i])
		if err != nil {
			return nil, err
		}
		data = data[:min(len(data), maxValue)]
		if wordPattern.Match(data) {
			items = append(items, Item{filepath.ToSlash(key), data})
		}
	}
	return wordWorkload("GOROOT/src", items, fileItems, maxItems), nil
}

// goroot returns the Go toolchain's source directory, or an error if it is not available.
func goroot() (string, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(strings.TrimSpace(string(out)), "src")
	if _, err := os.Stat(filepath.Join(dir, "fmt", "print.go")); err != nil {
		return "", err
	}
	return dir, nil
}

// wordPattern matches a word of three or more characters, including combining marks and the
// zero-width joiners that Persian and Sinhala use inside words.
var wordPattern = regexp.MustCompile(`\pL[\pL\pM\pN_\x{200c}\x{200d}]+[\pL\pM\pN_]`)

// wordsPerText is how many words a client takes from each text before moving on, so that the
// traffic draws on many directories.
const wordsPerText = 40

// wordWorkload returns a workload with one Visit request per word in texts, or nil if there are no
// items. A request's Mark is the directory of its text or, if lines is true, the key of its line.
// Every eighth word also causes a Read of an item.
//
// Every item must contain a word; otherwise a client could loop forever without yielding a request.
func wordWorkload(name string, texts []Item, lines bool, maxItems int) *Workload {
	w := &Workload{Name: name, Items: texts}
	if lines { // a whole text may be too large for one value, so store each line separately
		w.Items = nil
		for line := range bytes.Lines(texts[0].Value) {
			line = bytes.TrimSpace(line)
			line = line[:min(len(line), maxValue)]
			if len(w.Items) < maxItems && wordPattern.Match(line) {
				w.Items = append(w.Items, Item{fmt.Sprintf("line/%06d", len(w.Items)+1), line})
			}
		}
	}
	if len(w.Items) == 0 {
		return nil
	}
	w.Traffic = func(worker, workers int) iter.Seq[Request] {
		order := make([]int, len(w.Items))
		for i := range order {
			order[i] = i
		}
		if !lines { // shuffle, so that clients start in different directories
			rand.New(rand.NewPCG(1, 1)).Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		}
		return func(yield func(Request) bool) {
			for n := 0; ; {
				for i := worker; i < len(w.Items)+workers; i += workers {
					item := w.Items[order[i%len(order)]]
					mark := filepath.ToSlash(filepath.Dir(item.Key))
					if lines {
						mark = item.Key
					}
					for _, m := range wordPattern.FindAll(item.Value, wordsPerText) {
						n++
						if n%8 == 0 && !yield(Request{Read, w.Items[n*31%len(w.Items)].Key, mark}) {
							return
						}
						if !yield(Request{Visit, "word/" + string(m), mark}) {
							return
						}
					}
				}
			}
		}
	}
	return w
}

// accessLogWorkload builds a workload that replays an access log, using paths as keys. POST, PUT
// and PATCH add the client's host to the set stored at the key, DELETE deletes the key, and other
// methods read it.
func accessLogWorkload(name string, log []input.Access, maxItems int) *Workload {
	w := &Workload{Name: name}
	var requests []Request
	seen := map[string]bool{}
	for _, access := range log {
		r := Request{Key: strings.TrimPrefix(access.Path, "/"), Mark: access.Client}
		if r.Key == "" {
			r.Key = "index"
		}
		switch access.Method {
		case "POST", "PUT", "PATCH":
			r.Verb = Update
		case "DELETE":
			r.Verb = Delete
		default:
			r.Verb = Read
		}
		if !seen[r.Key] && len(w.Items) < maxItems {
			w.Items = append(w.Items, Item{r.Key, []byte(r.Mark)})
		}
		seen[r.Key] = true
		requests = append(requests, r)
	}
	if len(requests) == 0 {
		return nil
	}
	w.Traffic = func(worker, workers int) iter.Seq[Request] {
		return func(yield func(Request) bool) {
			for {
				for i := worker; i < len(requests)+workers; i += workers {
					if !yield(requests[i%len(requests)]) {
						return
					}
				}
			}
		}
	}
	return w
}
