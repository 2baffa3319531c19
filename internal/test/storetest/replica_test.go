package storetest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// A replica starts at any record of its source. It then accepts puts, and reopens after a stop or a kill.
func TestAReplicaBeginsWhereItsSourceDoes(t *testing.T) {
	const segment = 8192
	source := open(t, "", &rocketstore.Options{FS: memfs.New(), SegmentSize: segment, QueueSegmentSize: 400, IndexSlots: 50, IndexEntries: 40})
	records := [][]byte{}
	offsets := []int64{}
	for i := range 100 {
		r, err := source.Put(t.Context(), msg("T", 0, fmt.Sprintf("%0400d", i), "tag", "key"))
		require.NoError(t, err)
		raw, err := (*assembly.Store)(source).RawAt(r.PhysicalOffset)
		require.NoError(t, err)
		records, offsets = append(records, raw), append(offsets, r.PhysicalOffset)
	}
	firstOfSecond := 0
	for offsets[firstOfSecond] < segment {
		firstOfSecond++
	}
	for name, first := range map[string]int{"a file's first record": firstOfSecond, "a record in the middle": firstOfSecond + 3, "the second record": 1} {
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, killed %t", name, killed), func(t *testing.T) {
				o := small()
				o.FS = memfs.New()
				s := open(t, "", forCopying(o))
				for i := first; i < first+5 && offsets[i]/segment == offsets[first]/segment; i++ {
					require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), offsets[i], records[i]))
				}
				before := bodies(t, s, "T", 0)
				require.NotEmpty(t, before)
				for i := range 40 {
					r, err := s.Put(t.Context(), msg("T", 0, fmt.Sprintf("own %0400d", i), "tag", "key"))
					require.NoError(t, err)
					require.Equal(t, int64(first+len(before)+i), r.QueueOffset)
				}
				all := bodies(t, s, "T", 0)
				require.Len(t, all, len(before)+40)
				if killed {
					require.NoError(t, s.Abandon())
				} else {
					require.NoError(t, s.Close(t.Context()))
				}
				s = open(t, "", o)
				require.Empty(t, s.Report().Warnings)
				require.Equal(t, all, bodies(t, s, "T", 0))
				_, err := s.Put(t.Context(), msg("T", 0, "after", "tag", "key"))
				require.NoError(t, err)
				require.Len(t, bodies(t, s, "T", 0), len(all)+1)
			})
		}
	}
}

// A feed that is cut inside a record holds up no reader. The replica's own puts wait for the rest of the record, and a clean
// stop leaves whole records only.
func TestAFeedThatEndsInsideARecordHoldsUpNobody(t *testing.T) {
	source := open(t, "", &rocketstore.Options{FS: memfs.New(), SegmentSize: 8192})
	first, err := source.Put(t.Context(), msg("T", 0, "first", "tag", "key"))
	require.NoError(t, err)
	second, err := source.Put(t.Context(), msg("T", 0, "second", "tag", "key"))
	require.NoError(t, err)
	a, err := (*assembly.Store)(source).RawAt(first.PhysicalOffset)
	require.NoError(t, err)
	b, err := (*assembly.Store)(source).RawAt(second.PhysicalOffset)
	require.NoError(t, err)

	synctest.Test(t, func(t *testing.T) {
		o := small()
		o.FS = memfs.New()
		s, err := rocketstore.Open("", forCopying(o))
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, (*assembly.Store)(s).AppendRaw(ctx, 0, append(slices.Clone(a), b[:50]...)))
		got, err := s.Get(ctx, rocketstore.GetRequest{Topic: "T", Offset: 1})
		require.NoError(t, err)
		require.Equal(t, rocketstore.OffsetOverflowOne, got.Status)
		_, err = s.Put(ctx, msg("T", 0, "own", "tag", "key"))
		require.ErrorContains(t, err, "ends inside a record")
		require.NoError(t, s.Close(ctx))

		s, err = rocketstore.Open("", forCopying(o))
		require.NoError(t, err)
		require.Empty(t, s.Report().Warnings)
		_, end := s.Bounds()
		require.Equal(t, int64(len(a)), end)
		require.NoError(t, (*assembly.Store)(s).AppendRaw(ctx, end, b[:50]))
		require.NoError(t, (*assembly.Store)(s).AppendRaw(ctx, end+50, b[50:]))
		_, err = s.Put(ctx, msg("T", 0, "own", "tag", "key"))
		require.NoError(t, err)
		require.Equal(t, []string{"first", "second", "own"}, bodies(t, s, "T", 0))
		require.NoError(t, s.Close(ctx))
	})
}

// A replica that is closed while its log ends inside a record opens again, without the beginning of that record.
func TestAFeedThatEndsInsideARecordIsClosedAndOpened(t *testing.T) {
	source, dir := golden.TempDir(t), golden.TempDir(t)
	s := open(t, source, small())
	for range 5 {
		_, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.Close(t.Context()))
	b, err := os.ReadFile(filepath.Join(source, "commitlog", mappedfile.SegmentName(0)))
	require.NoError(t, err)
	r := open(t, dir, forCopying(small()))
	require.NoError(t, (*assembly.Store)(r).AppendRaw(t.Context(), 0, b[:end-20]))
	require.NoError(t, r.Close(t.Context()))
	r = open(t, dir, forCopying(small()))
	require.Len(t, bodies(t, r, "T", 0), 4)
	_, at := r.Bounds()
	require.NoError(t, (*assembly.Store)(r).AppendRaw(t.Context(), at, b[at:end]))
	require.NoError(t, r.WaitDispatched(t.Context(), end))
	require.Len(t, bodies(t, r, "T", 0), 5)
	require.NoError(t, r.Close(t.Context()))
}

// forCopying returns the options for a store that receives the bytes of another log.
func forCopying(o *rocketstore.Options) *rocketstore.Options {
	held := *o
	held.HoldDelayed = true
	return &held
}

// It would deliver the delayed messages that its master delivers too, and the two logs would part.
func TestAStoreThatDeliversByItselfCopiesNoLog(t *testing.T) {
	s := open(t, "", &rocketstore.Options{FS: memfs.New(), SegmentSize: 8192})
	require.ErrorContains(t, (*assembly.Store)(s).AppendRaw(t.Context(), 0, []byte{0}), "open it with HoldDelayed")
	_, end := s.Bounds()
	require.Zero(t, end)
}
