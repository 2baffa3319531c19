package kept_test

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// sealed returns the file of a list whose one copy has some bytes.
func sealed(content []byte) []byte { return slices.Repeat(codec.AppendCRC(bytes.Clone(content), 0), 2) }

func runOf(from, to, file, row int64) kept.Run {
	return kept.Run{From: from, To: to, File: file, Row: row}
}

func TestOneSoundCopyOfTheListIsEnough(t *testing.T) {
	_, list := build(t, sample())
	content := list.Encode()
	for at := range content {
		damaged := bytes.Clone(content)
		damaged[at] ^= 0x10
		got, err := kept.DecodeList(damaged)
		require.NoError(t, err, "byte %d", at)
		require.Equal(t, list, got)

		damaged[(at+len(content)/2)%len(content)] ^= 0x10
		_, err = kept.DecodeList(damaged)
		require.ErrorIs(t, err, mappedfile.ErrCorrupt, "byte %d of both copies", at)
	}
}

func TestAListOfEachShorterLengthIsRightOrRefused(t *testing.T) {
	_, list := build(t, sample())
	content := list.Encode()
	for length := range content {
		if got, err := kept.DecodeList(content[:length]); err == nil {
			require.Equal(t, list, got)
		} else {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		}
	}
}

func TestAListWithImpossibleNumbersIsRefused(t *testing.T) {
	file := []uint64{7, 100, 200, 50, 0, 4, 0, 99} // number, from, to, bytes, dead, rows, keys, sum
	queue := []uint64{1, 'T', 0, 5, 1}             // topic, id, first, runs
	run := []uint64{5, 4, 0, 0}                    // distance, length, file, row
	head, twoFiles := []uint64{boundary, 1}, []uint64{boundary, 2}
	encode := func(magic string, parts ...[]uint64) []byte {
		b := []byte(magic)
		for _, n := range slices.Concat(parts...) {
			b = binary.AppendUvarint(b, n)
		}
		return sealed(b)
	}
	_, err := kept.DecodeList(encode("RSKEPT01", head, file, queue, run))
	require.NoError(t, err)
	_, err = kept.DecodeList(encode("RSKEPT02", head, file, queue, run))
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	for name, parts := range map[string][][]uint64{
		"a file after the boundary":  {{150, 1}, file, queue, run},
		"a file without records":     {head, {7, 100, 100, 50, 0, 4, 0, 99}, queue, run},
		"a file without rows":        {head, {7, 100, 200, 50, 0, 0, 0, 99}, queue, run},
		"files that overlap":         {twoFiles, file, {8, 150, 300, 50, 0, 4, 0, 99}, queue, run},
		"one number for two files":   {twoFiles, file, {7, 200, 300, 50, 0, 4, 0, 99}, queue, run},
		"more files than bytes":      {{boundary, 1 << 50}, file},
		"a queue twice":              {head, file, queue, run, queue, run},
		"a queue without runs":       {head, file, {1, 'T', 0, 5, 0}},
		"more runs than bytes":       {head, file, {1, 'T', 0, 5, 1 << 50}, run},
		"an empty run":               {head, file, queue, {5, 0, 0, 0}},
		"a run in an unknown file":   {head, file, queue, {5, 4, 1, 0}},
		"a run past the rows":        {head, file, queue, {5, 4, 0, 1}},
		"a run longer than its file": {head, file, queue, {5, 5, 0, 0}},
		"a run that overflows":       {head, file, queue, {math.MaxInt64, 4, 0, 0}},
	} {
		_, err := kept.DecodeList(encode("RSKEPT01", parts...))
		require.ErrorIs(t, err, mappedfile.ErrCorrupt, name)
	}
}

func TestAListLeavesOutWhatHasNoRuns(t *testing.T) {
	early, dead, late := kept.File{Number: 9, To: 100, Units: 9}, kept.File{Number: 1, From: 100, To: 200}, kept.File{Number: 2, From: 300, To: 400}
	list := kept.NewList(boundary, []kept.File{late, dead, early}, map[names.Queue]kept.Queue{
		audit: {Runs: []kept.Run{runOf(5, 7, 9, 3), runOf(7, 8, 2, 0)}}, orders: {First: 4},
	})
	require.Equal(t, []kept.File{early, late}, list.Files)
	require.Equal(t, []names.Queue{audit}, list.SortedQueues())
	for row, want := range []bool{3: true, 4: true, 5: false} {
		require.Equal(t, want, list.Names(early, int64(row)), "row %d", row)
	}
	for physical, want := range map[int64]kept.File{0: early, 99: early, 100: {}, 299: {}, 300: late, 400: {}} {
		f, ok := list.FileAt(physical)
		require.Equal(t, want, f, physical)
		require.Equal(t, want != kept.File{}, ok)
	}
	require.NotZero(t, list.Sum())
	require.Zero(t, kept.NewList(boundary, []kept.File{dead}, nil).Sum())
}

func TestAQueueFindsItsRuns(t *testing.T) {
	q := kept.Queue{First: 20, Runs: []kept.Run{runOf(5, 7, 1, 10), runOf(20, 30, 2, 0)}}
	for at, want := range map[int64]kept.Run{0: runOf(5, 7, 1, 10), 6: runOf(6, 7, 1, 11), 7: runOf(20, 30, 2, 0), 29: runOf(29, 30, 2, 9), 30: {}} {
		got, ok := q.From(at)
		require.Equal(t, want, got, at)
		require.Equal(t, want != kept.Run{}, ok)
		_, named := q.At(at)
		require.Equal(t, at == 6 || at == 29, named, at)
	}
	require.EqualValues(t, 30, q.End())
	require.EqualValues(t, 20, q.Lower(30))
	q.First = 30
	require.EqualValues(t, 35, q.Lower(35), "consumers read none of the kept messages")
}

func TestAFileWithoutAListIsDamage(t *testing.T) {
	list, err := kept.ReadList(folder(t, nil))
	require.NoError(t, err)
	require.True(t, list.IsEmpty())

	_, err = kept.ReadList(folder(t, map[string][]byte{kept.Name(7): {1}}))
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	require.NotErrorIs(t, err, fs.ErrNotExist)
	require.ErrorContains(t, err, layout.KeptList)
}
