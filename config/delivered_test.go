package config_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// Deliveries after a failed message are stored in an extra member, which is omitted when empty. Invalid entries are
// skipped.
func TestDelayOffsetsRememberWhatWasDeliveredBehindAFailure(t *testing.T) {
	fsys := memfs.New()
	table := new(config.DelayOffsets)
	table.Table.Set(2, 3)
	want := config.Delivered{Next: 9, Last: 4711, Except: [][2]int64{{3, 4}, {6, 8}}}
	table.Delivered.Set(2, want)
	require.NoError(t, config.Save(fsys, table))
	var read config.DelayOffsets
	_, err := config.Load(fsys, &read)
	require.NoError(t, err)
	got, _ := read.Delivered.Get(2)
	require.Equal(t, want, got)
	read.Delivered.Delete(2)
	require.NoError(t, config.Save(fsys, &read))
	f, err := fsys.OpenFile(table.File(), os.O_RDONLY, 0)
	require.NoError(t, err)
	text := make([]byte, 100)
	n, _ := f.ReadAt(text, 0)
	require.NotContains(t, string(text[:n]), "rocketstore")

	for _, wrong := range []string{`{"2":[9,1,3]}`, `{"2":[9,1,4,3]}`, `{"2":[9,1,"a",3]}`, `{"x":[9,1,3,4]}`, `{"2":7}`, `[1]`, `null`} {
		require.NoError(t, fsys.WriteFile(table.File(), []byte(`{"offsetTable":{2:3},"rocketstoreDelivered":`+wrong+`}`)))
		_, err := config.Load(fsys, &read)
		require.NoError(t, err, wrong)
		require.Zero(t, read.Delivered.Len(), wrong)
	}
}

func TestTheNoteOfAnOlderMemberIsDropped(t *testing.T) {
	stored := []byte(`{"memberOfGroup":'only a member of the group may write to this store',"offsetTable":{1:2}}`)
	var d config.DelayOffsets
	require.NoError(t, config.Decode(stored, &d))
	require.NotContains(t, string(config.Encode(&d)), "memberOfGroup")
	values, err := config.Values(d.File(), stored)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"offsetTable.1": "2"}, values)
}
