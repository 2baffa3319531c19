package ownfile_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestQueueLocksComeBack(t *testing.T) {
	fsys := memfs.New()
	var locks, again ownfile.QueueLocks
	locks.Content.Clients.Set(ownfile.LockKey("%RETRY%G", "G", 7), "10.0.0.1@\"4711\"")
	require.NoError(t, config.Save(fsys, &locks))
	notice, err := config.Load(fsys, &again)
	require.NoError(t, err)
	require.Nil(t, notice)
	client, ok := again.Content.Clients.Get("%RETRY%G@G@7")
	require.True(t, ok)
	require.Equal(t, "10.0.0.1@\"4711\"", client)

	topic, group, queue, ok := ownfile.SplitLockKey("%RETRY%G@G@7")
	require.True(t, ok)
	require.Equal(t, []any{"%RETRY%G", "G", int32(7)}, []any{topic, group, queue})
	for _, wrong := range []string{"", "T@G", "T@G@", "T@G@x", "T@G@1@2"} {
		_, _, _, ok := ownfile.SplitLockKey(wrong)
		require.False(t, ok, wrong)
	}
}

func TestTablesKeepTheirLayout(t *testing.T) {
	for text, table := range map[string]config.Table{
		"{\n\t\"locks\":{\n\t\t\"T@G@0\":\"<a>\"\n\t}\n}":                                                           new(ownfile.QueueLocks),
		"{\n\t\"creators\":{\n\t\t\"topic:T\":{\n\t\t\t\"account\":\"a\",\n\t\t\t\"inReserve\":true\n\t\t}\n\t}\n}": new(ownfile.Creators),
		"{\n\t\"joined\":{},\n\t\"logEnd\":9007199254740993,\n\t\"others\":2,\n\t\"time\":3\n}":                     new(ownfile.Restored),
	} {
		require.NoError(t, config.Decode([]byte(text), table))
		again, err := config.Text(table)
		require.NoError(t, err)
		require.Equal(t, text, string(again))
	}
}

func TestATableRefusesWrongTypesAndSkipsNull(t *testing.T) {
	var table ownfile.Creators
	for _, wrong := range []string{`[]`, `{"creators":[]}`, `{"creators":{"topic:T":1}}`} {
		require.Error(t, config.Decode([]byte(wrong), &table), wrong)
	}
	require.NoError(t, config.Decode([]byte(`{"creators":{"topic:T":null}}`), &table))
	require.Zero(t, table.Content.Creators.Len())
}
