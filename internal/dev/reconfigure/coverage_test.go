package reconfigure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
)

// packages lists the API that the tests must cover.
var packages = []struct {
	dir        string
	fields     []string // of the structs that its constructors take
	drawn      []setting
	irrelevant []string // these have no effect on what a process stores, or on how it reads that
}{
	{
		dir:    "lru",
		fields: fieldNames[lru.Backing[string]](),
		drawn:  cacheSnapshotSettings,
		irrelevant: []string{
			// A Grouped has no snapshots.
			"NewGrouped",
			// These only control calls to the store.
			"Writes", "FlushInterval", "DirtyLimit", "MaxSaves", "SaveTimeout",
			"WithLoadTimeout", "LoadTimeout", "EarlyExpiry", "StaleAfter",
			// These only affect the running process.
			"WithOnEvict", "WithStats", "WithObserver", "OnError", "WithCoarseClock",
		},
	},
	{
		dir:        "lru/redislru",
		drawn:      redisCacheSettings,
		irrelevant: []string{"WithTimeout", "WithStoreTimeout", "WithStaleAfter", "WithErrorHandler"},
	},
	{
		dir:   "ratelimit",
		drawn: limitSnapshotSettings,
		irrelevant: []string{
			// These have no snapshots.
			"New", "NewMulti", "NewPlan", "NewPlans", "NewQueue", "NewRolling", "NewSlidingLog", "NewSlots", "NewTiered",
			// These only affect the running process.
			"WithClock", "WithFull", "WithStats",
		},
	},
	{
		dir:    "ratelimit/redislimit",
		fields: fieldNames[llmlimit.Limits](),
		drawn:  slices.Concat(redisLimitSettings, redisSlotSettings, redisLLMSettings),
		irrelevant: []string{
			// NewPlans covers NewPlan, and a new prefix shares no state.
			"NewPlan", "WithPrefix",
			// These only control calls to Redis, and what happens if they fail.
			"WithTimeout", "WithoutBatching", "WithFailOpen", "WithFallback", "WithErrorHandler",
			// This only affects the running process.
			"Interactive",
			// These are rolling windows with their own keys and a fixed period, which NewRolling covers.
			"RequestsPerDay", "TokensPerDay",
		},
	},
}

// Every constructor, option and configuration field must be either drawn or listed as irrelevant.
func TestEverySettingIsDrawn(t *testing.T) {
	for _, p := range packages {
		declared := append(constructorsAndOptions(p.dir), p.fields...)
		drawn := drawnNames(p.drawn)
		for _, name := range declared {
			if !slices.Contains(drawn, name) && !slices.Contains(p.irrelevant, name) {
				t.Errorf("%s: add %s to a test's settings, or list it as irrelevant if it does not affect stored state", p.dir, name)
			}
		}
		assert.Subset(t, declared, p.irrelevant, "%s: an irrelevant name no longer exists", p.dir)
	}
}

// drawnNames returns the names of settings, and of the constructors that they choose from.
func drawnNames(settings []setting) (names []string) {
	for _, s := range settings {
		names = append(names, s.name)
		if s.name == "constructor" {
			for _, v := range s.values {
				names = append(names, v.(string))
			}
		}
	}
	return names
}

// constructorsAndOptions returns the exported functions in dir that start with New or return an Option.
func constructorsAndOptions(dir string) (names []string) {
	for _, path := range must(filepath.Glob(filepath.Join("..", "..", "..", dir, "*.go"))) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file := must(parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution))
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv != nil || !f.Name.IsExported() {
				continue
			}
			if strings.HasPrefix(f.Name.Name, "New") || returnsOption(f) {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names
}

func returnsOption(f *ast.FuncDecl) bool {
	if f.Type.Results.NumFields() != 1 {
		return false
	}
	result, ok := f.Type.Results.List[0].Type.(*ast.Ident)
	return ok && strings.HasSuffix(result.Name, "Option")
}

func fieldNames[T any]() (names []string) {
	for f := range reflect.TypeFor[T]().Fields() {
		if f.IsExported() {
			names = append(names, f.Name)
		}
	}
	return names
}
