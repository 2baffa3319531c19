package config_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The file has more than four million offsets, as many as half a million groups with eight queues.
func TestMillionsOfOffsetsAreReadAgain(t *testing.T) {
	longtest.Only(t)
	const groups, queues = 5000, 900
	fsys, saved := memfs.New(), new(config.ConsumerOffsets)
	offsets := new(config.Offsets)
	for q := range queues {
		offsets.Set(int32(q), int64(q))
	}
	for g := range groups {
		saved.Table.Set(fmt.Sprint("Orders@group", g), offsets)
	}
	require.NoError(t, config.Save(fsys, saved))
	read := new(config.ConsumerOffsets)
	require.Nil(t, load(t, fsys, read))
	require.Equal(t, groups, read.Table.Len())
	at, _ := read.At("Orders", fmt.Sprint("group", groups-1), queues-1)
	require.EqualValues(t, queues-1, at)
}

func TestATableThatCannotBeReadAgainIsNotSaved(t *testing.T) {
	fsys, table := memfs.New(), config.ManyValues()
	write(t, fsys, table.File(), goodOffsets)
	err := config.Save(fsys, table)
	require.ErrorIs(t, err, config.ErrTooLarge)
	require.ErrorContains(t, err, "config/consumerOffset.json was not changed")
	requireText(t, goodOffsets, read(t, fsys, table.File()))
	requireText(t, "", read(t, fsys, table.File()+".bak"))

	require.NoError(t, config.CheckSize(config.MaxFile))
	require.ErrorIs(t, config.CheckSize(config.MaxFile+1), config.ErrTooLarge)
}
