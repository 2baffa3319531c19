package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestConsumersProgressIsListedAndForgotten(t *testing.T) {
	fsys := memfs.New()
	o := &rocketstore.Options{FS: fsys, Sparse: true, SegmentSize: 1 << 20, QueueSegmentSize: 6000, IndexSlots: 100, IndexEntries: 400}
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	s.SetConsumerOffset("T", "G", 1, 5)
	s.SetConsumerOffset("T", "G", 0, 7)
	s.SetConsumerOffset("U", "G", 0, 9)
	s.SetConsumerOffset("U", names.TransactionGroup, 0, 3)
	require.Equal(t, []progress.Offset{
		{Topic: "T", Group: "G", QueueID: 1, Offset: 5},
		{Topic: "T", Group: "G", QueueID: 0, Offset: 7},
		{Topic: "U", Group: "G", QueueID: 0, Offset: 9},
		{Topic: "U", Group: names.TransactionGroup, QueueID: 0, Offset: 3},
	}, (*assembly.Store)(s).ConsumerOffsets())
	s.ForgetConsumerOffsets(func(topic, _ string) bool { return topic == "U" })
	require.Empty(t, (*assembly.Store)(s).DelayOffsets())
	require.NoError(t, s.Close(t.Context()))

	again, err := rocketstore.Open("", o)
	require.NoError(t, err)
	defer func() { require.NoError(t, again.Close(t.Context())) }()
	_, there := again.ConsumerOffset("U", "G", 0)
	require.False(t, there)
	_, there = again.ConsumerOffset("U", names.TransactionGroup, 0) // recovery of transactions depends on it
	require.True(t, there)
}

func TestDiskUseIsThatOfTheFileSystem(t *testing.T) { // the broker reports it as commitLogDiskRatio
	o := &rocketstore.Options{FS: memfs.New(), Sparse: true, SegmentSize: 1 << 20, QueueSegmentSize: 6000, IndexSlots: 100, IndexEntries: 400}
	o.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 3, Total: 4}, nil }
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	use := s.Stats().Disk.Ratio()
	require.InDelta(t, 0.75, use, 1e-9)
}
