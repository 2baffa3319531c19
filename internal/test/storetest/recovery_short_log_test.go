package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// cutShort is a store of 40 messages in two complete queues. An interrupted copy has cut its segment inside a record.
type cutShort struct {
	dir  string
	put  [2][]rocketstore.PutResult
	last string // the log file
	left [2]int // whole messages of each queue
}

func newCutShort(t *testing.T, dialect string, clean bool) *cutShort {
	t.Helper()
	c := &cutShort{dir: golden.TempDir(t)}
	s := open(t, c.dir, &rocketstore.Options{Dialect: dialect, SegmentSize: 1 << 16, QueueSegmentSize: 2000, IndexSlots: 50, IndexEntries: 100, HoldDelayed: true})
	for i := range 40 {
		res, err := s.Put(t.Context(), msg("T", int32(i%2), fmt.Sprint("body ", i), "tag", "key"))
		require.NoError(t, err)
		c.put[i%2] = append(c.put[i%2], res)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	if clean {
		require.NoError(t, s.Close(t.Context()))
	} else {
		require.NoError(t, s.Abandon())
	}
	c.last = filepath.Join(c.dir, "commitlog", mappedfile.SegmentName(0))
	c.left = [2]int{13, 12}
	require.NoError(t, os.Truncate(c.last, c.put[1][12].PhysicalOffset+30))
	return c
}

// checkNext checks that the next message of each queue does not reuse a lost message's offset.
func (c *cutShort) checkNext(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	for queue, put := range c.put {
		require.Len(t, bodies(t, s, "T", int32(queue)), c.left[queue])
		res, err := s.Put(t.Context(), msg("T", int32(queue), "next", "", ""))
		require.NoError(t, err)
		require.EqualValues(t, len(put), res.QueueOffset)
		require.Len(t, bodies(t, s, "T", int32(queue)), c.left[queue]+1, "the gap is passed over")
	}
}

// A log that is shorter than at its clean stop is refused, with a description of the loss. That works with or without
// the store's marker. On request the store continues.
func TestALogCutShortAfterACleanStopNeedsAChoice(t *testing.T) {
	longtest.Only(t)
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		for _, withMarker := range []bool{true, false} {
			for _, choice := range []recovery.OnDamage{recovery.CutAndKeep, recovery.Skip} {
				t.Run(fmt.Sprint(dialect, withMarker, choice), func(t *testing.T) {
					t.Parallel()
					c := newCutShort(t, dialect, true)
					o := &rocketstore.Options{SegmentSize: 1 << 16}
					if !withMarker {
						remove(t, filepath.Join(c.dir, "config"))
					}
					before := golden.Snapshot(t, c.dir)
					plan, _, err := rocketstore.Plan(t.Context(), c.dir, o)
					require.NoError(t, err)
					_, err = rocketstore.Open(c.dir, o)
					require.EqualError(t, err, plan.Refused.Error())
					require.Equal(t, kinds.Missing, plan.Refused.Kind)
					require.Equal(t, "commitlog/"+mappedfile.SegmentName(0), plan.Refused.File)
					for _, text := range []string{"15 messages are missing", "7 of T/0 from queue offset 13 on", "8 of T/1 from queue offset 12 on", "OnDamage"} {
						require.ErrorContains(t, err, text)
					}
					after := golden.Snapshot(t, c.dir)
					for _, own := range []string{".", recovery.LockFile} {
						delete(before, own)
						delete(after, own)
					}
					require.Equal(t, before, after)

					s := open(t, c.dir, &rocketstore.Options{ReadOnly: true, SegmentSize: 1 << 16})
					require.Len(t, bodies(t, s, "T", 0), c.left[0], "what is there can be read")
					require.NoError(t, s.Close(t.Context()))

					o.Recovery.OnDamage = choice
					s = open(t, c.dir, o)
					require.Contains(t, s.Report().Lost, recovery.Lost{Topic: "T", QueueID: 0, From: 13, To: 19, NextReadable: 20})
					require.Contains(t, s.Report().Lost, recovery.Lost{Topic: "T", QueueID: 1, From: 12, To: 19, NextReadable: 20})
					require.NoError(t, s.Close(t.Context()))
					s = open(t, c.dir, nil)
					require.True(t, s.Report().Trusted)
					require.Empty(t, s.Report().Lost)
					c.checkNext(t, s)
					require.NoError(t, s.Abandon())
					s = open(t, c.dir, nil)
					require.Len(t, bodies(t, s, "T", 0), c.left[0]+1)
					require.NoError(t, s.Close(t.Context()))
				})
			}
		}
	}
}

// A segment that lacks only trailing zeros opens normally.
func TestALogFileWithoutItsZerosIsWhole(t *testing.T) {
	for _, withMarker := range []bool{true, false} {
		c := newCutShort(t, "4.9", true)
		s := open(t, c.dir, &rocketstore.Options{ReadOnly: true})
		require.NoError(t, s.Close(t.Context()))
		c = newCutShort(t, "4.9", false)
		s = open(t, c.dir, nil)
		_, end := s.Bounds()
		require.NoError(t, s.Close(t.Context()))
		if !withMarker {
			remove(t, filepath.Join(c.dir, "config"))
		}
		require.NoError(t, os.Truncate(c.last, end))
		s = open(t, c.dir, &rocketstore.Options{SegmentSize: 1 << 16})
		require.Empty(t, s.Report().Lost)
		require.NoError(t, s.Close(t.Context()))
	}
}

// After a crash the store opens and reports the loss. Lost queue offsets are not reused, even after another stop or
// kill before the first put.
func TestACrashGivesNoQueueOffsetTwice(t *testing.T) {
	for _, again := range []string{"", "closed", "killed"} {
		t.Run(again, func(t *testing.T) {
			c := newCutShort(t, "4.9", false)
			s := open(t, c.dir, nil)
			require.Contains(t, s.Report().Lost, recovery.Lost{Topic: "T", QueueID: 0, From: 13, To: 19, NextReadable: 20})
			require.True(t, slices.ContainsFunc(s.Report().Warnings, func(w recovery.Warning) bool { return w.Kind == kinds.Missing }))
			switch again {
			case "closed":
				require.NoError(t, s.Close(t.Context()))
				s = open(t, c.dir, nil)
			case "killed":
				require.NoError(t, s.Abandon())
				s = open(t, c.dir, nil)
			}
			c.checkNext(t, s)
			require.NoError(t, s.Close(t.Context()))
		})
	}
}

// Offsets that groups have read are not reused either, even if the units are lost. Implausible offsets are ignored.
func TestQueueOffsetsThatAGroupHasReadAreNotGivenOutAgain(t *testing.T) {
	dir := golden.TempDir(t)
	s := open(t, dir, small())
	for range 10 {
		_, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
		require.NoError(t, err)
	}
	s.SetConsumerOffset("T", "group", 0, 15)
	s.SetConsumerOffset("T", "wild", 0, 928803233967072000)
	saveAndCrash(t, s)
	for range 2 {
		s = open(t, dir, small())
		require.NoError(t, s.Close(t.Context()))
	}
	s = open(t, dir, small())
	res, err := s.Put(t.Context(), msg("T", 0, "next", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 15, res.QueueOffset)
	require.Len(t, bodies(t, s, "T", 0), 11)
	require.NoError(t, s.Close(t.Context()))
}
