package repocheck

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
)

const (
	repositoryURL = "https://" + repo.Library
	referenceURL  = "https://pkg.go.dev/" + repo.Library
)

// Links in the documentation and in Go source must point to existing files, headings and symbols.
// The test runs offline, so it skips links to other projects.
func TestLinks(t *testing.T) {
	checker := newLinkChecker(t)
	check := func(file string, links []string) {
		for _, link := range links {
			assert.NoError(t, checker.check(file, link), "%s links to %s", file, link)
		}
	}
	for page, text := range checker.pages {
		check(page, relativeLinks(text))
		check(page, absoluteLinks(text))
	}
	for file, source := range files(t, func(file string) bool { return strings.HasSuffix(file, ".go") }) {
		check(file, absoluteLinks(source))
	}
}

func TestLinkExtraction(t *testing.T) {
	text := fmt.Sprintf("[a](a.md#b), [c](#d), <img src=\"e.svg\"> and [other](%[1]s-fork).\n"+
		"```go\nf[int](x)\n```\n"+
		"See [f](%[2]s/lru#Cache.Get), <%[1]s>, or %[1]s/blob/main/README.md#demo.", repositoryURL, referenceURL)
	assert.Equal(t, []string{"a.md#b", "#d", "e.svg"}, relativeLinks(text))
	assert.Equal(t, []string{referenceURL + "/lru#Cache.Get", repositoryURL, repositoryURL + "/blob/main/README.md#demo"}, absoluteLinks(text))
}

// Each case pairs a working link with a broken one of the same kind.
func TestBrokenLinks(t *testing.T) {
	checker := newLinkChecker(t)
	for _, c := range []struct{ kind, prefix, working, broken string }{
		{"relative file", "", "lru/redis.md", "lru/missing.md"},
		{"relative heading", "ring.md#", "troubleshooting", "missing"},
		{"heading on the same page", "#", "quick-start", "missing"},
		{"README heading", repositoryURL + "#", "demo", "missing"},
		{"file", repositoryURL + "/blob/main/docs/", "ring.md", "missing.md"},
		{"heading", repositoryURL + "/blob/main/docs/ring.md#", "troubleshooting", "missing"},
		{"directory", repositoryURL + "/tree/main/", "examples", "missing"},
		{"branch", repositoryURL + "/blob/", "main/README.md", "master/README.md"},
		{"file without a branch", repositoryURL, "/issues/new", "/docs/ring.md"},
		{"workflow", repositoryURL + "/actions/workflows/", "ci.yml/badge.svg", "missing.yml/badge.svg"},
		{"package", referenceURL, "/lru/redislru", "/lru/missing"},
		{"directory without a package", referenceURL, "", "/docs"},
		{"version", referenceURL, "/lru", "@v0.1.0/lru"},
		{"type", referenceURL + "/lru#", "Backed", "backed"},
		{"function", referenceURL + "/ratelimit#", "Wait", "Missing"},
		{"constructor", referenceURL + "/lru#", "NewBacked", "Backed.NewBacked"},
		{"constant", referenceURL + "/ratelimit#", "EvictLeastDebt", "FullPolicy.EvictLeastDebt"},
		{"variable", referenceURL + "/lru#", "ErrTimeout", "ErrMissing"},
		{"method", referenceURL + "/ratelimit#", "Limit.WithBurst", "WithBurst"},
		{"unexported method", referenceURL + "/ratelimit#Keyed.", "SetLimit", "setLimit"},
		{"interface method", referenceURL + "/ratelimit#Decider.", "Decide", "Missing"},
		{"field", referenceURL + "/lru#Stats.", "Misses", "Missing"},
		{"package heading", referenceURL + "#hdr-", "Hashing", "hashing"},
		{"type heading", referenceURL + "/quorum#hdr-", "Slow_replicas-Coordinator", "Slow_replicas"},
		{"package example", referenceURL + "/lru#example-", "package", "package-Missing"},
		{"type example", referenceURL + "/ratelimit#example-", "Queue", "Missing"},
		{"method example", referenceURL + "/quorum/httpquorum#example-", "Client.Read-ManyKeys", "Client.Read"},
		{"section", referenceURL + "/lru#pkg-", "examples", "example"},
	} {
		assert.NoError(t, checker.check("docs/lru.md", c.prefix+c.working), c.kind)
		assert.Error(t, checker.check("docs/lru.md", c.prefix+c.broken), c.kind)
	}
}

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]*)\)|(?:src|srcset)="([^"]+)"`)
	fenced       = regexp.MustCompile("(?s)```.*?```")
	// A URL does not include the punctuation that ends its sentence.
	absoluteLink = regexp.MustCompile(`https://[\w./#@-]*[\w/]`)
)

// relativeLinks returns the targets of a page's relative links and images.
func relativeLinks(text string) []string {
	var links []string
	text = fenced.ReplaceAllString(text, "") // brackets in code are not links
	for _, m := range markdownLink.FindAllStringSubmatch(text, -1) {
		if link := m[1] + m[2]; !strings.Contains(link, "://") && !strings.HasPrefix(link, "mailto:") {
			links = append(links, link)
		}
	}
	return links
}

// absoluteLinks returns the URLs in text that lead to this repository or its API reference.
func absoluteLinks(text string) []string {
	return slices.DeleteFunc(absoluteLink.FindAllString(text, -1), func(link string) bool {
		if end := strings.IndexAny(link, "#@"); end >= 0 {
			link = link[:end]
		}
		return !within(link, repositoryURL) && !within(link, referenceURL)
	})
}

// linkChecker resolves links against the work tree.
type linkChecker struct {
	t       *testing.T
	pages   map[string]string
	anchors map[string]referenceAnchors // by package directory, filled on demand
}

func newLinkChecker(t *testing.T) *linkChecker {
	return &linkChecker{t: t, pages: pages(t), anchors: map[string]referenceAnchors{}}
}

// check returns an error if link, which appears in file, is broken.
func (c *linkChecker) check(file, link string) error {
	target, anchor, _ := strings.Cut(link, "#")
	if rest, ok := strings.CutPrefix(target, referenceURL); ok {
		return c.checkReference(path.Join(".", rest), anchor)
	}
	if rest, ok := strings.CutPrefix(target, repositoryURL); ok {
		return c.checkRepository(strings.Trim(rest, "/"), anchor)
	}
	if target != "" {
		file = path.Join(path.Dir(file), target)
	}
	return c.checkFile(file, anchor)
}

// checkRepository checks a GitHub page, given its path below the repository's URL.
func (c *linkChecker) checkRepository(page, anchor string) error {
	section, rest, _ := strings.Cut(page, "/")
	switch section {
	case "":
		return c.checkFile("README.md", anchor)
	case "blob", "tree":
		branch, file, _ := strings.Cut(rest, "/")
		if branch != "main" {
			return errors.New("only links to the main branch can be checked")
		}
		return c.checkFile(path.Clean(file), anchor)
	case "actions":
		if workflow, ok := strings.CutPrefix(rest, "workflows/"); ok {
			return c.checkFile(".github/workflows/"+strings.TrimSuffix(workflow, "/badge.svg"), anchor)
		}
		return nil
	case "commit", "compare", "issues", "pull", "pulls", "releases", "security":
		return nil // these pages are not in the work tree
	}
	return fmt.Errorf("unknown GitHub page %q; links to files start with blob/main", section)
}

func (c *linkChecker) checkFile(file, anchor string) error {
	if _, err := fs.Stat(tree, file); err != nil {
		return err
	}
	if anchor != "" && !hasAnchor(c.pages[file], anchor) {
		return fmt.Errorf("%s has no heading #%s", file, anchor)
	}
	return nil
}

// checkReference checks the pkg.go.dev page of the package in dir.
func (c *linkChecker) checkReference(dir, anchor string) error {
	if sources, _ := fs.Glob(tree, path.Join(dir, "*.go")); len(sources) == 0 {
		return fmt.Errorf("there is no package in %s", dir)
	}
	if c.anchors[dir] == nil {
		c.anchors[dir] = newReferenceAnchors(parsePackage(c.t, dir))
	}
	if anchor != "" && !c.anchors[dir][anchor] {
		return fmt.Errorf("the reference for %s has no anchor #%s", dir, anchor)
	}
	return nil
}

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// hasAnchor reports whether text contains a heading with the given anchor. GitHub derives an anchor
// by lowercasing the heading, removing punctuation and replacing spaces with hyphens.
func hasAnchor(text, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}
