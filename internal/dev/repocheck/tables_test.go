package repocheck

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Each golden file in a testdata/tables directory describes tested behavior, and must appear
// verbatim in the documentation with no extra rows. Tables in testdata/failures are exempt because
// most of their rows have the same result, so the documentation states the rule instead.
func TestTablesInDocs(t *testing.T) {
	manual := strings.Join(slices.Collect(maps.Values(pages(t))), "\n")
	for path, table := range files(t, func(path string) bool { return strings.Contains(path, "/testdata/tables/") }) {
		if !strings.Contains(manual+"\n", "\n"+strings.Trim(table, "\n")+"\n\n") {
			t.Errorf("%s does not appear in the documentation:\n%s", path, table)
		}
	}
}

// Benchmark results in the README must match docs/benchmarks.md, so that they all come from the
// same run.
func TestReadmeBenchmarks(t *testing.T) {
	texts := pages(t)
	rows := regexp.MustCompile(`(?m)^\| \w+ (\|.* [\d.]+x \|)`).FindAllStringSubmatch(texts["README.md"], -1)
	assert.NotEmpty(t, rows)
	for _, row := range rows {
		if strings.Contains(row[1], "#build-cost") { // that table has a row per library
			for _, seconds := range regexp.MustCompile(`[\d.]+ s\b`).FindAllString(row[1], -1) {
				assert.True(t, strings.Contains(texts["docs/benchmarks.md"], "| "+seconds+" |"), "docs/benchmarks.md has no build time of %s", seconds)
			}
			continue
		}
		assert.True(t, strings.Contains(texts["docs/benchmarks.md"], row[1]), "docs/benchmarks.md has no row %s", row[1])
	}
}
