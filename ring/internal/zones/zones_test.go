package zones

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// ruleOf returns a Rule in which node i's zone is the letter layout[i]. A dash means no zone.
func ruleOf(layout string, unzoned Unzoned) Rule {
	return New(len(layout), func(node int) string { return strings.Trim(layout[node:node+1], "-") }, unzoned)
}

// Place nodes in index order and check the resulting preference list.
func TestPreferenceOrder(t *testing.T) {
	for _, c := range []struct {
		layout  string
		unzoned Unzoned
		want    []int
	}{
		{"aaa", Anywhere, []int{0, 1, 2}},
		{"aabb", Anywhere, []int{0, 2, 1, 3}},
		{"aaabc", Anywhere, []int{0, 3, 4, 1, 2}},
		{"--aab", Anywhere, []int{0, 1, 2, 3, 4}},
		{"--aab", Together, []int{0, 2, 4, 1, 3}},
	} {
		rule := ruleOf(c.layout, c.unzoned)
		placer := rule.NewPlacer(len(c.layout))
		list := make([]int, len(c.layout))
		for node := range list {
			list[placer.Place(node)] = node
		}
		assert.Equal(t, c.want, list, c.layout)
		assert.Equal(t, -1, placer.Place(0), "a node should not be placed twice")
		placer.Release()

		if rule.NodeZone != nil {
			short := slices.Repeat([]int{-1}, 3)
			for node := range list {
				rule.Place(short, node)
			}
			assert.Equal(t, c.want[:3], short, "%s: a short list should be a prefix of the full list", c.layout)
		}
	}
}

// ResetFilled must leave the same state as Reset, for lists of every length.
func TestResetFilled(t *testing.T) {
	for _, layout := range []string{"aaa", "aaabc", "--aab", strings.Repeat("aaab-", 30), strings.Repeat("a", 130) + "b"} {
		for _, unzoned := range []Unzoned{Anywhere, Together} {
			rule := ruleOf(layout, unzoned)
			placer, empty := rule.NewPlacer(len(layout)), rule.NewPlacer(len(layout))
			list := make([]uint16, len(layout))
			for node := range list {
				list[placer.Place(node)] = uint16(node)
			}
			placer.Reset()
			for n := range len(list) + 1 {
				for slot, node := range list[:n] {
					assert.Equal(t, slot, placer.Place(int(node)))
				}
				placer.ResetFilled(list[:n])
				// Compare the text, because a pooled Placer may have empty slices instead of nil ones.
				assert.Equal(t, fmt.Sprint(*empty), fmt.Sprint(*placer), "%s: %d nodes", layout, n)
			}
		}
	}
}

func TestSpans(t *testing.T) {
	rule := ruleOf("aaabbbc", Together)
	assert.Equal(t, []Span{{0, 1}, {0, 1}, {0, 1}}, rule.Spans(2))
	assert.Equal(t, []Span{{1, 1}, {1, 1}, {1, 1}}, rule.Spans(3))
	assert.Equal(t, []Span{{1, 2}, {1, 2}, {1, 1}}, rule.Spans(4))
}
