package storetest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// The tags code of unit 25 begins the second sector of its file, and only that code marks a filler.
func TestFillerThatAPowerCutHasTornIsWrittenAgain(t *testing.T) {
	for name, segmentsBetween := range map[string]int{"repeats its neighbour": 0, "points between segments": 1} {
		t.Run(name, func(t *testing.T) {
			o := small()
			o.FS, o.QueueSegmentSize, o.Recovery.OnDamage = memfs.New(), 2000, recovery.Skip
			s := open(t, "", o)
			var lost int64
			for i := range 27 {
				res, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
				require.NoError(t, err)
				if i == 25 {
					lost = res.PhysicalOffset
					noise(t, s, segmentsBetween)
				}
			}
			require.NoError(t, s.Abandon())
			patchSegment(t, o.FS, lost+88, "X")
			require.NoError(t, open(t, "", o).Abandon())

			patchIn(t, o.FS, "consumequeue/T/0", o.QueueSegmentSize, 512, zeros(512))
			require.Len(t, bodies(t, open(t, "", o), "T", 0), 26)
		})
	}
}

// The first put after a cut fills the gap in its queue. A power cut may take some of these fillers and leave the later files.
func TestFillersThatAPowerCutHasTakenAreWrittenAgain(t *testing.T) {
	for earlier, messages := range map[string]int{"in the walk": 26, "before the walk": 26, "cut": 1} {
		for _, verify := range []int64{1, 1 << 20} {
			for _, lost := range [][2]int64{{25, 40}, {25, 28}, {40, 60}, {45, 48}, {65, 80}, {105, 120}} {
				t.Run(fmt.Sprintf("earlier messages %s, verify %d, units %v", earlier, verify, lost), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						o := small()
						o.FS, o.NoIndex, o.Recovery.VerifyBytes = memfs.New(), true, verify
						crashAfterLongGap(t, o, earlier)
						from, to := lost[0]*consumequeue.UnitSize, lost[1]*consumequeue.UnitSize
						patchIn(t, o.FS, "consumequeue/T/0", o.QueueSegmentSize, from, zeros(int(to-from)))

						s := open(t, "", o)
						require.Len(t, bodies(t, s, "T", 0), messages)
						require.NoError(t, s.Close(t.Context()))
						d, err := read.Open(readfs.Of(o.FS))
						require.NoError(t, err)
						for f, err := range check.Run(t.Context(), d, check.Options{}) {
							require.NoError(t, err)
							require.NotEqual(t, finding.Error, f.Severity, "%v", f)
						}
					})
				})
			}
		}
	}
}

// crashAfterLongGap leaves a queue T/0 with 25 earlier messages, and one at offset 130 that no checkpoint covers.
func crashAfterLongGap(t *testing.T, o *rocketstore.Options, earlier string) {
	t.Helper()
	s, again := open(t, "", o), *o
	putRun(t, s, "T", 20)
	noise(t, s, 2)
	first := putFive(t, s)[0].PhysicalOffset
	if earlier == "cut" { // the log loses the first twenty to retention, and the last five to damage
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
		require.NoError(t, err)
		s.SetConsumerOffset("T", "G", 0, 25)
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, ownfile.SaveIdleQueues(o.FS, map[string]int64{ownfile.IdleKey("T", 0): 130}))
	if earlier == "cut" {
		patchIn(t, o.FS, "commitlog", o.SegmentSize, first+88, "X")
		require.NoError(t, o.FS.Remove(layout.Marker))
		again.Recovery = recovery.Options{OnDamage: recovery.CutAndKeep}
	}
	s = open(t, "", &again)
	if earlier != "in the walk" {
		noise(t, s, 4)
	}
	time.Sleep(time.Minute) // more than the margin of a checkpoint
	require.NoError(t, s.WaitDispatched(t.Context(), putRun(t, s, "Other", 1)))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.WaitDispatched(t.Context(), putRun(t, s, "T", 1)))
	require.NoError(t, s.Abandon())
}

// patchIn changes bytes within one of the segments in a folder.
func patchIn(t *testing.T, fsys mappedfile.FS, dir string, segmentSize, at int64, b string) {
	t.Helper()
	overwrite(t, fsys, dir+"/"+mappedfile.SegmentName(at-at%segmentSize), at%segmentSize, []byte(b))
}
