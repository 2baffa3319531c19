package storetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// A choice to continue without a part of the log holds after a clean stop and after a crash.
func TestAGapThatWasChosenStaysChosen(t *testing.T) {
	dir := golden.TempDir(t)
	o := &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 2000, IndexSlots: 50, IndexEntries: 100, HoldDelayed: true}
	s := open(t, dir, o)
	put := func(to int64) {
		for _, end := s.Bounds(); end < to; _, end = s.Bounds() {
			_, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
			require.NoError(t, err)
		}
	}
	put(5 * 4096)
	require.NoError(t, s.Close(t.Context()))
	for _, n := range []int64{1, 3} {
		remove(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(n*4096)))
	}
	_, err := rocketstore.Open(dir, o)
	require.ErrorContains(t, err, kinds.PartOfLog)
	o.Recovery.OnDamage = recovery.Skip
	s = open(t, dir, o)
	require.Len(t, s.Report().Lost, 2)
	for range 2 {
		require.NoError(t, s.Abandon())
		s = open(t, dir, nil)
		require.NoError(t, s.Close(t.Context()))
		s = open(t, dir, nil)
		_, end := s.Bounds()
		put(end + 4096)
		require.NoError(t, s.Checkpoint(t.Context()))
	}
	require.NoError(t, s.Close(t.Context()))
}

// A store with only part of its log cannot be opened for writing, because its queues would lose units. It can still be
// read.
func TestAPartOfTheLogIsNotWrittenTo(t *testing.T) {
	longtest.Only(t)
	const size = 4096
	files := func(t *testing.T, dir string, gone func(segment int64) bool) {
		for n := range int64(8) {
			if gone(n) {
				remove(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(n*size)))
			}
		}
	}
	folder := func(name string) func(t *testing.T, dir string) {
		return func(t *testing.T, dir string) {
			require.NoError(t, os.MkdirAll(filepath.Join(dir, name, "data"), 0o750))
		}
	}
	for _, tt := range []struct {
		name string
		harm func(t *testing.T, dir string)
		kind [2]string // after a kill, after a clean stop
		way  string
	}{
		{
			"two directories, the even files", func(t *testing.T, dir string) { files(t, dir, func(n int64) bool { return n%2 == 1 }) },
			[2]string{kinds.PartOfLog, kinds.Missing},
			"LogDirs",
		},
		{
			"two directories, the odd files", func(t *testing.T, dir string) { files(t, dir, func(n int64) bool { return n%2 == 0 }) },
			[2]string{kinds.PartOfLog, kinds.PartOfLog},
			"LogDirs",
		},
		{
			"the last files lie elsewhere", func(t *testing.T, dir string) { files(t, dir, func(n int64) bool { return n > 4 }) },
			[2]string{kinds.PartOfLog, kinds.Missing},
			"LogDirs",
		},
		{
			"the whole log lies elsewhere", func(t *testing.T, dir string) { remove(t, filepath.Join(dir, "commitlog")) },
			[2]string{kinds.EmptyLog, kinds.EmptyLog},
			"LogDirs",
		},
		{"DLedger beside the log", folder("dledger-n0"), [2]string{kinds.DLedger, kinds.DLedger}, "DLedger"},
		{"DLedger in the log", folder("commitlog/dledger-n0"), [2]string{kinds.DLedger, kinds.DLedger}, "DLedger"},
	} {
		for i, clean := range []bool{false, true} {
			for _, withMarker := range []bool{true, false} {
				t.Run(fmt.Sprint(tt.name, clean, withMarker), func(t *testing.T) {
					t.Parallel()
					dir := golden.TempDir(t)
					o := &rocketstore.Options{SegmentSize: size, QueueSegmentSize: 2000, IndexSlots: 50, IndexEntries: 100, HoldDelayed: true}
					s := open(t, dir, o)
					for end := int64(0); end < 8*size-1000; _, end = s.Bounds() {
						_, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
						require.NoError(t, err)
					}
					_, end := s.Bounds()
					require.NoError(t, s.WaitDispatched(t.Context(), end))
					if clean {
						require.NoError(t, s.Close(t.Context()))
					} else {
						require.NoError(t, s.Abandon())
					}
					tt.harm(t, dir)
					if !withMarker {
						remove(t, filepath.Join(dir, "config"))
					}
					before := golden.Snapshot(t, dir)
					_, err := rocketstore.Open(dir, &rocketstore.Options{IndexSlots: 50, IndexEntries: 100})
					var refused *recovery.RefusedError
					require.ErrorAs(t, err, &refused)
					require.Equal(t, tt.kind[i], refused.Kind, "%v", err)
					require.ErrorContains(t, err, tt.way)
					plan, _, planned := rocketstore.Plan(t.Context(), dir, &rocketstore.Options{IndexSlots: 50, IndexEntries: 100})
					if planned == nil {
						planned = plan.Refused
					}
					require.EqualError(t, planned, err.Error())
					after := golden.Snapshot(t, dir)
					for _, own := range []string{".", recovery.LockFile} {
						delete(before, own)
						delete(after, own)
					}
					require.Equal(t, before, after)
					s = open(t, dir, &rocketstore.Options{ReadOnly: true, IndexSlots: 50, IndexEntries: 100})
					if refused.Kind == kinds.EmptyLog {
						require.NoError(t, s.Close(t.Context()))
						return // there is nothing to read
					}
					for r, err := range s.Messages("T", 0, 0) {
						require.NoError(t, err)
						require.Equal(t, "body", string(r.Body))
					}
					require.NoError(t, s.Close(t.Context()))
				})
			}
		}
	}
}

// Damage can take the only record that retention has left. A store that starts anew must not number its next message
// below a group's offset, or the group would skip it.
func TestAGroupMissesNothingAfterALogWithoutAGoodRecord(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("T", 0, stepBody(0, 7000), "", ""))
	require.NoError(t, err)
	only, err := s.Put(t.Context(), msg("T", 0, stepBody(1, 2000), "", ""))
	require.NoError(t, err)
	require.Len(t, bodies(t, s, "T", 0), 2)
	s.SetConsumerOffset("T", "g", 0, 2)
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, errors.Join(err, s.Close(t.Context())))
	require.Equal(t, only.PhysicalOffset, expired.LogStart)
	patchIn(t, o.FS, "commitlog", o.SegmentSize, only.PhysicalOffset+88, "X")

	_, err = rocketstore.Open("", o)
	var refused *recovery.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, kinds.EmptyLog, refused.Kind)

	startAnew(t, *o)
	s = open(t, "", o)
	next, err := s.Put(t.Context(), msg("T", 0, "after", "", ""))
	require.NoError(t, err)
	offset, _ := s.ConsumerOffset("T", "g", 0)
	require.EqualValues(t, 2, offset)
	require.Equal(t, offset, next.QueueOffset)
	require.Equal(t, []string{"after"}, bodies(t, s, "T", 0))
}

// The same holds if no segment has expired, so that nothing but the dropped units shows that the offsets were given out.
func TestAGroupMissesNothingAfterTheWholeLogIsLost(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	for range 2 {
		_, err := s.Put(t.Context(), msg("T", 0, "before", "", ""))
		require.NoError(t, err)
	}
	require.Len(t, bodies(t, s, "T", 0), 2)
	s.SetConsumerOffset("T", "g", 0, 2)
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, o.FS.Remove("commitlog/00000000000000000000"))

	startAnew(t, *o)
	s = open(t, "", o)
	next, err := s.Put(t.Context(), msg("T", 0, "after", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 2, next.QueueOffset)
	require.Equal(t, []string{"after"}, bodies(t, s, "T", 0))
}

// startAnew opens a store once with StartAnew, and closes it.
func startAnew(t *testing.T, o rocketstore.Options) {
	t.Helper()
	o.Recovery.StartAnew = true
	s := open(t, "", &o)
	require.NoError(t, s.Close(t.Context()))
}
