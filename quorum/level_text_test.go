package quorum_test

import (
	"encoding/json"
	"testing"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func TestLevelText(t *testing.T) {
	for text, want := range map[string]quorum.Level{
		"": {}, "ONE\n": quorum.One(), "quorum": quorum.Majority(), "All()": quorum.All(), "2": quorum.Count(2),
		"each-zone( 2 )":       quorum.EachZone(quorum.Count(2)),
		"InZone('eu', all)":    quorum.InZone("eu", quorum.All()),
		`InZone("a, (B)", 1)`:  quorum.InZone("a, (B)", quorum.One()),
		"some_zones(2, all())": quorum.SomeZones(2, quorum.All()),
	} {
		var got, back quorum.Level
		require.NoError(t, got.UnmarshalText([]byte(text)))
		require.Equal(t, want, got, text)
		data, err := json.Marshal(got)
		require.NoError(t, err)
		require.NoError(t, back.UnmarshalYAML(func(v any) error { return json.Unmarshal(data, v) }))
		require.Equal(t, want, back, text)
	}
	for _, text := range []string{"most", "0", "-1", "all(2)", "all(", "InZone(all)", "InZone(a, b, all)", "EachZone(a, all)", "EachZone(EachZone(all))", "SomeZones(0, all)"} {
		require.ErrorContains(t, new(quorum.Level).UnmarshalText([]byte(text)), text)
	}
	_, err := quorum.Count(0).MarshalText()
	require.EqualError(t, err, "quorum: level Count(0) is not valid")

	var config struct {
		Read, Write quorum.Level
		Repair      quorum.RepairMode
	}
	require.NoError(t, json.Unmarshal([]byte(`{"Read": {}, "Write": 2, "Repair": "blocking"}`), &config))
	require.Equal(t, []any{quorum.Level{}, quorum.Count(2), quorum.RepairBlocking}, []any{config.Read, config.Write, config.Repair})
}
