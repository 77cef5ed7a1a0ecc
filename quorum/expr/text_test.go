package expr_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func TestTextEncoding(t *testing.T) {
	for _, document := range []string{`""`, `"a*(b + c)"`, `"choose2(a, b, \"c d\")"`} {
		var e expr.Expr
		require.NoError(t, e.UnmarshalYAML(func(v any) error { return json.Unmarshal([]byte(document), v) }))
		data, err := json.Marshal(e)
		require.NoError(t, err)
		require.Equal(t, document, string(data))
	}
	require.NoError(t, json.Unmarshal([]byte(`{}`), new(expr.Expr)))
	for _, document := range []string{`"a +"`, `{"a": 1}`, `true`} {
		require.Error(t, json.Unmarshal([]byte(document), new(expr.Expr)), document)
	}
	_, err := expr.Node("").MarshalText()
	require.ErrorContains(t, err, "node name is empty")
	var many []expr.Expr
	for i := range 65 {
		many = append(many, expr.Node(fmt.Sprint(i)))
	}
	_, err = expr.Any(many...).MarshalText()
	require.ErrorIs(t, err, expr.ErrTooComplex)
}
