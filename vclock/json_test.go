package vclock_test

import (
	"encoding/json"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

func TestJSONForms(t *testing.T) {
	for _, c := range []struct {
		in   string
		want reference
	}{
		{`{}`, reference{}},
		{` { "b" : 2 ,` + "\n\t\r" + ` "a":1 } `, reference{"a": 1, "b": 2}},
		{`{"a":0,"b":1}`, reference{"b": 1}},
		{`{"\u0061\n\t\r\b\f\"\\\/":3}`, reference{"a\n\t\r\b\f\"\\/": 3}},
		{`{"\u00e9":1,"😀":2}`, reference{"é": 1, "😀": 2}},
		{`{"\ud83d\ude00":2}`, reference{"😀": 2}},
		{`{"\ufffd":2}`, reference{"\ufffd": 2}},
		{`{"a":4611686018427387904}`, reference{"a": 1 << 62}},
	} {
		var got vclock.Clock
		require.NoError(t, got.UnmarshalJSON([]byte(c.in)), c.in)
		require.Equal(t, c.want.clock(t), got, c.in)
	}
	c := reference{"a": 1}.clock(t)
	require.NoError(t, c.UnmarshalJSON([]byte(" null\n")))
	require.Equal(t, reference{"a": 1}.clock(t), c)

	type record struct {
		Context vclock.Clock            `json:"context,omitzero"`
		ByClock map[vclock.Clock]string `json:"by,omitempty"`
	}
	js, err := json.Marshal(record{c, map[vclock.Clock]string{c: "x"}})
	require.NoError(t, err)
	var back record
	require.NoError(t, json.Unmarshal(js, &back))
	require.Equal(t, "x", back.ByClock[c])
	require.Equal(t, c, back.Context)
}
