package kept_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestAShelfReceivesNoFileWithAWrongByte(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, list)
	for at := range file {
		wrong := bytes.Clone(file)
		wrong[at] ^= 1
		require.ErrorIs(t, s.Receive(list.Files[0], bytes.NewReader(wrong), int64(len(wrong)), false), mappedfile.ErrCorrupt, at)
	}
	require.ErrorIs(t, s.Receive(list.Files[0], bytes.NewReader(file), int64(len(file)-1), false), mappedfile.ErrCorrupt)
	deleted, err := s.Tidy()
	require.NoError(t, err)
	require.Empty(t, deleted)
}

func TestAReceivedFileGetsANewNumberAndKeepsTheSharedSum(t *testing.T) {
	messages := sample()
	messages[0].Damaged = true // that is no damage of the file
	file, list := build(t, messages)
	s := shelfOf(t, file, list)
	require.NoError(t, s.Receive(list.Files[0], bytes.NewReader(file), int64(len(file)), false))
	own, err := s.Localize(list)
	require.NoError(t, err)
	require.Greater(t, own.Files[0].Number, list.Files[0].Number)
	require.Equal(t, list.SharedSum(), own.SharedSum())
	require.NotEqual(t, list.SharedSum(), list.Upto(list.Boundary+1).SharedSum())
	require.NoError(t, s.Commit(own))
	require.NoError(t, s.Verify(own.Files[0]))
	require.Zero(t, kept.NewList(boundary, nil, nil).SharedSum())
}
