//go:build faults && linux

package faults_test

import (
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// retentionSettings returns the members' rule for deleting segments.
func (p *plan) retentionSettings() []string {
	switch {
	case p.uses("overtake"): // a rule that always applies
		return []string{"diskMaxUsedSpaceRatio=1", "diskSpaceCleanForciblyRatio=100", "diskSpaceWarningLevelRatio=100", "cleanResourceInterval=2000"}
	case p.retention:
		return []string{"fileReservedTime=1"}
	}
	return nil
}

// writeAgedStore gives the group a store to grow from. The shortest age limit is an hour, so its messages are almost that
// old: one expires each second. Timers and a job wait between them, so the passes write kept files.
func (c *cluster) writeAgedStore(dir string) {
	ctx, first := c.t.Context(), time.Now().Add(-time.Hour)
	var clock atomic.Int64
	clock.Store(first.UnixMilli())
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: c.segmentSize(), MaxMessageSize: int32(c.segmentSize() / 2), QueueSegmentSize: queueSegmentSize,
		IndexSlots: indexSlots, IndexEntries: indexEntries, Now: clock.Load,
		Compaction: rocketstore.Compaction{SegmentSize: 46_000, QueueSegmentSize: 4600},
	})
	c.must(err)
	defer func() { c.must(s.Close(ctx)) }()
	c.putKeys(s)
	c.postponeJob(s)
	timer := &message.Message{Topic: "Tomorrow", Body: []byte("it waits")}
	timer.SetDeliverAt(time.Now().Add(24 * time.Hour))
	for range agedTimers {
		_, err := s.Put(ctx, timer)
		c.must(err)
		for range 4 {
			clock.Add(1000)
			_, err := s.Put(ctx, c.filler())
			c.must(err)
		}
	}
}

const agedTimers = 20

// postponeJob leaves one job that waits for a day.
func (c *cluster) postponeJob(s *rocketstore.Store) {
	ctx := c.t.Context()
	_, err := s.Put(ctx, &message.Message{Topic: "Chores", Body: []byte("it waits")})
	c.must(err)
	q, err := workqueue.Open(s, "Chores", "crew", nil)
	c.must(err)
	jobs, err := q.Receive(ctx, 1)
	c.must(err)
	c.must(jobs[0].Retry(ctx, 24*time.Hour))
	c.must(q.Close(ctx))
}

// stateFormatOfLastRelease lets the last release open the aged store, which has nothing that is newer.
func (c *cluster) stateFormatOfLastRelease(dir string) {
	name := filepath.Join(dir, layout.Marker)
	text, err := os.ReadFile(name)
	c.must(err)
	text = regexp.MustCompile(`"formatVersion": ?\d+`).ReplaceAll(text, []byte(`"formatVersion":8`))
	c.must(os.WriteFile(name, text, 0o600))
}

// checkAgedWork demands that a stopped member still has the timers and the job whose segments retention has deleted.
func (l *load) checkAgedWork(m *member) {
	s, err := rocketstore.Open(m.dir, &rocketstore.Options{ReadOnly: true})
	l.must(err)
	defer func() { _ = s.Close(l.t.Context()) }()
	kept, _ := filepath.Glob(filepath.Join(m.dir, "commitlog", "kept-*"))
	l.logf("%v has %d kept files", m, len(kept))
	if has := s.Stats(); has.Timers != agedTimers || has.Jobs != 1 {
		l.failf("%v has %d timers and %d jobs, want %d and 1", m, has.Timers, has.Jobs, agedTimers)
	}
}

// expire asks for a round of retention. Left alone, a member waits a minute after each start.
func (l *load) expire() {
	if m := l.serving(l.members()...); m != nil {
		l.call(m.addr(), remoting.NewRequest(remoting.DeleteExpiredLog))
	}
}

// overtake keeps a follower away until the others have deleted what it needs next.
func (s *scene) overtake() {
	defer s.cutPeers(s.a)()
	s.await("retention passes the log of "+s.a.name+", which needs a disk that is 1 % full", func() bool {
		end := s.status(s.a).LogEnd
		return end > 0 && s.status(s.awaitLeader()).LogStart > end
	})
}
