package kept_test

import (
	"io"
	"io/fs"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

func TestEachMessageIsFoundByItsQueueOffsetAndItsPhysicalOffset(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, list)
	var c kept.Chunk
	for _, m := range sample() {
		for _, read := range []func() error{
			func() error { return s.Read(m.Queue, kept.Span{From: m.Offset, To: m.Offset + 1}, 9, &c) },
			func() error { return s.Find(m.Unit.PhysicalOffset, &c) },
		} {
			require.NoError(t, read())
			require.Len(t, c.Rows, 1)
			record, err := c.Record(0)
			require.NoError(t, err)
			require.Equal(t, m.Record, record)
			require.Equal(t, m.Unit, c.Rows[0].Unit)
		}
	}
	for _, physical := range []int64{-1, 99, 101, 901, boundary} {
		require.ErrorIs(t, s.Find(physical, &c), mappedfile.ErrOutOfRange, physical)
	}
	require.Empty(t, s.Absent())
}

func TestAReadJumpsOverGapsAndKeepsItsLimits(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, list)
	for _, tc := range []struct {
		queue          names.Queue
		from, to, want int64
		n, rows        int
	}{
		{audit, 0, 99, 7, 9, 3},
		{audit, 8, 99, 8, 9, 2},
		{audit, 0, 99, 7, 2, 2},
		{audit, 0, 8, 7, 9, 1},
		{audit, 0, 7, 7, 9, 0},
		{audit, 10, 99, 99, 9, 0},
		{orders, 3, math.MaxInt64, farOffset, 9, 1},
		{names.Queue{Topic: "Unknown"}, 0, 99, 99, 9, 0},
	} {
		var c kept.Chunk
		require.NoError(t, s.Read(tc.queue, kept.Span{From: tc.from, To: tc.to}, tc.n, &c))
		require.Equal(t, tc.want, c.From, "%+v", tc)
		require.Len(t, c.Rows, tc.rows, "%+v", tc)
	}
	u, err := s.Unit(orders, 3)
	require.NoError(t, err)
	require.Equal(t, consumequeue.Filler(), u)
}

func TestSeekFindsTheFirstMessageFromAPhysicalOffset(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, list)
	for physical, want := range map[int64][2]int64{
		0: {7, 2}, 100: {7, 2}, 101: {7, farOffset}, 201: {8, farOffset}, 900: {9, math.MaxInt64}, 901: {math.MaxInt64, math.MaxInt64},
	} {
		for i, q := range []names.Queue{audit, orders} {
			at, err := s.Seek(q, physical)
			require.NoError(t, err)
			require.Equal(t, want[i], at, "%v from %d", q, physical)
		}
	}
}

func TestHitsComeNewestFirstAndOnlyFromTheirTopic(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, list)
	for name, want := range map[string][]int64{
		"Audit alice": {900, 400}, "Audit bob": {400}, "Audit U7": {200}, "Audit " + index.TagPrefix + "red": {200},
		"Orders alice": {100}, "Orders bob": nil,
	} {
		topic, key, _ := strings.Cut(name, " ")
		hash := kept.KeyHash([]byte(topic), []byte(key))
		hits, next, err := s.Hits(hash, math.MaxInt64)
		require.NoError(t, err)
		require.Equal(t, want, hits, name)
		hits, next, err = s.Hits(hash, next)
		require.NoError(t, err)
		require.Empty(t, hits)
		require.Zero(t, next)
	}
}

func TestARecordThatTheListDoesNotNameDoesNotExist(t *testing.T) {
	file, list := build(t, sample())
	s := shelfOf(t, file, kept.NewList(boundary, list.Files, map[names.Queue]kept.Queue{
		audit: {First: 9, Runs: []kept.Run{runOf(9, 10, 7, 3)}}, light: list.Queues[light],
	}))
	var c kept.Chunk
	require.ErrorIs(t, s.Find(400, &c), mappedfile.ErrOutOfRange)
	require.NoError(t, s.Find(200, &c), "the light queue still names it")
	require.NoError(t, s.Read(audit, kept.Span{To: 99}, 9, &c))
	require.EqualValues(t, 9, c.From)
}

func TestAMissingFileIsDamageAndNoDeletion(t *testing.T) {
	_, list := build(t, sample())
	s := kept.NewShelf(folder(t, nil), list)
	require.Len(t, s.Absent(), 1)
	for _, got := range askAll(s) {
		require.ErrorIs(t, got.err, mappedfile.ErrCorrupt)
		require.NotErrorIs(t, got.err, fs.ErrNotExist)
		require.NotErrorIs(t, got.err, mappedfile.ErrOutOfRange)
	}
}

// replace makes a new file with some messages the only one.
func replace(tb testing.TB, s *kept.Shelf, messages []kept.Message) error {
	tb.Helper()
	var list *kept.List
	err := s.Create(func(to io.Writer, number int64) error {
		var b strings.Builder
		list = listOf(write(tb, &b, number, messages))
		_, err := io.WriteString(to, b.String())
		return err
	})
	if err == nil {
		err = s.Commit(list)
	}
	if err == nil {
		_, err = s.Tidy()
	}
	return err
}

func TestAReaderFollowsTheWriterToANewFile(t *testing.T) {
	fsys := folder(t, nil)
	writer, err := kept.Open(fsys)
	require.NoError(t, err)
	require.NoError(t, replace(t, writer, sample()))
	want := askAll(writer)
	reader := kept.NewShelf(fsys, writer.List())
	reader.Follows = true
	require.NoError(t, replace(t, writer, sample()))
	require.Equal(t, want, askAll(reader))

	reader.Close()
	require.ErrorIs(t, askAll(reader)[0].err, mappedfile.ErrClosed)
}

func TestTidyLeavesNothingOfAnEmptyList(t *testing.T) {
	file, list := build(t, sample())
	fsys := folder(t, map[string][]byte{
		kept.Name(7): file, kept.Name(8): {1}, layout.KeptList: list.Encode(), layout.KeptList + layout.Partial: {1},
	})
	s, err := kept.Open(fsys)
	require.NoError(t, err)
	for _, want := range [][]string{{"kept-00000007", "kept.list"}, nil} {
		deleted, err := s.Tidy()
		require.NoError(t, err)
		require.Len(t, deleted, 1)
		entries, err := fsys.ReadDir(layout.CommitLog)
		require.NoError(t, err)
		var left []string
		for _, e := range entries {
			left = append(left, e.Name())
		}
		require.Equal(t, want, left)
		require.NoError(t, s.Commit(kept.NewList(boundary, nil, nil)))
	}
}

func TestAPowerCutAtEachStepLeavesTheOldListOrTheNewOne(t *testing.T) {
	for steps, done := 0, false; !done; steps++ {
		disk := crashfs.New(folder(t, nil))
		s, err := kept.Open(disk)
		require.NoError(t, err)
		disk.CrashAfter(steps)
		least := 0 // queues
		if replace(t, s, sample()[4:]) == nil {
			least, done = 1, replace(t, s, sample()) == nil
		}
		if done {
			least = 3
		}
		for seed := range uint64(4) {
			after, err := kept.Open(disk.Image(seed))
			require.NoError(t, err, "step %d", steps)
			require.GreaterOrEqual(t, len(after.List().Queues), least)
			_, err = after.Tidy()
			require.NoError(t, err)
			for _, got := range askAll(after) {
				require.NotErrorIs(t, got.err, mappedfile.ErrCorrupt, "step %d", steps)
			}
		}
	}
}
