package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/replica"
)

// maxRepairs is how often one segment is copied again. It allows for each member of a large group.
const maxRepairs = 5

// logCopy brings a store up to a snapshot. Any member can be the source, because stores hold only agreed bytes.
type logCopy struct {
	*Member
	target   *state
	ownEnd   int64 // end of the bytes that were not copied
	checked  int64 // the checksums are right before this offset, or are trusted
	wrong    int64 // the segment to copy again, or -1
	repairs  map[int64]int
	repaired map[int64]bool // segments that repairWrong has tried
	turn     int            // selects the source

	damagedAt int64 // physical offset at which a source last sent damage, or -1
	failures  int   // attempts that have ended there
}

// copyLog checks the newest part of the store's log against a snapshot, and copies what is missing or wrong.
func (m *Member) copyLog(s *state) error {
	c := &logCopy{Member: m, target: s, wrong: -1, damagedAt: -1, repairs: map[int64]int{}, repaired: map[int64]bool{}}
	_, c.ownEnd = m.store.Load().Bounds()
	c.checked = max(0, min(c.ownEnd, s.End)-1)
	if m.state.Index > 0 {
		c.checked = min(c.checked, m.state.End)
	}
	for {
		if err := c.check(); err != nil || c.complete() {
			return err
		}
		if c.wrong >= 0 && c.repairWrong() {
			if err := c.rebuild(); err != nil {
				return err
			}
			continue
		}
		source, err := c.awaitSource() // before the cut: a damaged log is better than none
		if err == nil && c.wrong >= 0 {
			err = c.cutWrong()
		}
		if err == nil {
			err = c.copyFrom(&source)
		}
		if err != nil {
			return err
		}
	}
}

// copyFrom makes one attempt to extend the log. An error ends the copy. After a break that is worth another attempt, it returns nil.
func (c *logCopy) copyFrom(source *Status) error {
	if start, end := c.store.Load().Bounds(); start == end { // the copy may begin after deleted records
		if err := c.withFiles(wantCatalog); err != nil {
			return err
		}
		if err := c.compaction().Want(); err != nil {
			return err
		}
	}
	_, end := c.store.Load().Bounds()
	allSendDamage := end == c.damagedAt && c.failures >= len(c.sources())
	if allSendDamage {
		return c.passDamage(source)
	}
	return c.handleBreak(source.Addr, c.follow(source))
}

func (c *logCopy) complete() bool { return c.wrong < 0 && c.checked >= c.target.End }

// check compares the checksums of the segments that have become complete.
func (c *logCopy) check() (err error) {
	_, end := c.store.Load().Bounds()
	upTo := c.target.End
	if end < upTo {
		upTo = c.segmentOf(end)
	}
	if c.wrong >= 0 || upTo <= c.checked {
		return nil
	}
	if c.wrong, err = c.target.Sums.firstWrong(c.store.Load(), c.checked, upTo); c.wrong < 0 {
		c.checked = upTo
	}
	return err
}

func (c *logCopy) segmentOf(offset int64) int64 { return offset - offset%c.identity.Layout.SegmentSize }

// awaitSource returns a member that has the log. The members take turns.
func (c *logCopy) awaitSource() (Status, error) {
	c.setCopying(c.target)
	c.setWaiting(fmt.Sprintf("a copy of the log up to offset %d", c.target.End))
	for {
		if sources := c.sources(); len(sources) > 0 {
			c.turn++
			return sources[slices.Sorted(maps.Keys(sources))[c.turn%len(sources)]], nil
		}
		if !wait.For(c.ctx, c.pollEvery()) {
			return Status{}, context.Cause(c.ctx)
		}
	}
}

// sources returns the members that can send the whole log.
func (c *logCopy) sources() map[string]Status {
	sources := c.survey(c.ctx, slices.Concat(c.target.Peers, c.opts.Peers))
	maps.DeleteFunc(sources, func(_ string, s Status) bool {
		return s.Group != c.identity.Group || !s.Role.takesEntries() || s.LogEnd < c.target.End
	})
	return sources
}

// passDamage copies the rest of a segment that no source can send sound. It does not stop after a segment that needed a repair,
// because following begins with a comparison of the last record.
func (c *logCopy) passDamage(source *Status) error {
	start, at := c.store.Load().Bounds()
	c.failures = 0
	if start == at {
		at = source.LogStart
	}
	err := c.withClosedLog(func(l peerrepair.Log) error {
		for before := int64(-1); at < c.target.End && before != c.peerRepairs.count.Load(); {
			seg := c.target.segment(l, at)
			before = c.peerRepairs.count.Load()
			if err := c.fetchSegment(l, seg, at, c.target.Peers); err != nil {
				return err
			}
			at = seg.End
		}
		return nil
	})
	if err != nil && !errors.Is(err, errNotFetched) {
		return err
	}
	return c.cutStore(at)
}

// repairWrong reports whether it has repaired the wrong segment in place. That works even if no member has all of it sound.
func (c *logCopy) repairWrong() bool {
	store := c.peerRepairs.store.Load()
	seg := c.target.segment(store.Log, c.wrong)
	if _, end := c.store.Load().Bounds(); !seg.HasSum || end < seg.End || c.repaired[c.wrong] {
		return false
	}
	c.repaired[c.wrong] = true
	for {
		last := len(c.sources()) > 0 && c.repairs[c.wrong] < maxRepairs // another copy may help too
		p := c.findCopies(c.target.Peers, 0)
		p.fills = true
		_, exact, err := p.repair(store.Log, seg, seg.Span(), store.Apply)
		if !exact && err == nil && c.isBest(p, store.Log, seg) {
			c.checked = seg.End
			return true
		}
		if last || !errors.Is(err, errUnheard) || p.expired(seg.Start) || !c.awaitCopy(store.Log, seg) {
			return exact
		}
	}
}

// isBest reports whether no copy can improve a segment with a wrong checksum: all members have the same bytes, or these came from them.
func (c *logCopy) isBest(p *copies, l peerrepair.Log, seg peerrepair.Segment) bool {
	found, err := p.compare(l, seg.Span())
	if err != nil || !p.isFinal(found, seg) {
		return false
	}
	copied := seg.Start >= c.ownEnd
	return !found.Disputed() || copied
}

// rebuild builds the queues again after repairWrong. It ends the log where the last checksum does.
func (c *logCopy) rebuild() error {
	if err := c.compaction().Retract(c.wrong); err != nil {
		return err
	}
	at, end := c.target.End, c.ownEnd
	if _, stored := c.store.Load().Bounds(); stored < at {
		at = c.segmentOf(stored)
	}
	c.ownEnd, c.wrong = min(end, at), -1
	if end > at {
		return c.cutDamage(at, end)
	}
	return c.cutStore(at)
}

// cutWrong ends the log before the wrong segment.
func (c *logCopy) cutWrong() error {
	at := c.wrong
	if err := c.cutDamage(at, c.ownEnd); err != nil {
		return err
	}
	c.ownEnd, c.checked, c.wrong = min(c.ownEnd, at), min(c.checked, at), -1
	delete(c.repaired, at)
	c.repairs[at]++
	if c.repairs[at] > maxRepairs {
		return fmt.Errorf("%w: no member has a sound copy of commitlog/%s; start a member that has one, or wait until it has expired",
			ErrDiverged, mappedfile.SegmentName(at))
	}
	return nil
}

// follow copies from one member until the log is complete or a checksum is wrong. It always returns an error.
func (c *logCopy) follow(source *Status) error {
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	conn, _, err := connect(ctx, c.from, source.Addr, request{Verb: verbLog, ID: source.ID})
	if err != nil {
		return err
	}
	feed := &meteredConn{Conn: conn, since: time.Now()}
	return replica.Follow(ctx, c.Store(), feed, &replica.FollowOptions{Synced: func(int64) {
		if c.check() != nil || c.wrong >= 0 || c.complete() {
			cancel(nil)
		} else if feed.isIdle() {
			cancel(fmt.Errorf("%w: a record is longer than the rest of the log", replica.ErrInvalid))
		}
	}})
}

// meteredConn counts the bytes that it reads.
type meteredConn struct {
	net.Conn
	bytes atomic.Int64
	since time.Time // when isIdle last reset bytes
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

// isIdle reports whether little more than heartbeats has arrived for a while.
func (c *meteredConn) isIdle() bool {
	if c.bytes.Load() >= 16<<10 {
		c.bytes.Store(0)
		c.since = time.Now()
	}
	return time.Since(c.since) > callTimeout
}

// handleBreak prepares the next attempt, or returns an error if none can succeed.
func (c *logCopy) handleBreak(addr string, err error) error {
	_, differs := errors.AsType[*replica.DivergedError](err)
	_, end := c.store.Load().Bounds()
	switch {
	case errors.Is(err, rocketstore.ErrDiskFull), c.ctx.Err() != nil:
		return err
	case c.complete():
	case c.wrong >= 0:
		c.opts.Logger.Warn("a segment has a wrong checksum after a copy", "peer", addr, "segment", c.wrong)
	case differs:
		c.wrong = c.segmentOf(end - 1)
	case errors.Is(err, replica.ErrBehind):
		c.opts.Logger.Warn("the group has deleted all messages that this member has; starting with an empty log")
		c.ownEnd = 0
		return c.cutStore(0)
	case errors.Is(err, replica.ErrInvalid):
		c.warnOnce(fmt.Errorf("member %s: %w", addr, err))
		c.failures++
		if c.damagedAt != end {
			c.damagedAt, c.failures = end, 1
		}
		wait.For(c.ctx, c.opts.ElectionTimeout)
	default:
		c.opts.Logger.Warn("log not copied; will retry", "peer", addr, "err", err)
		wait.For(c.ctx, c.pollEvery())
	}
	return nil
}

// dropDeletedQueues drops the queues that only a copy of the log has brought. RocketMQ deleted their topics before the group was
// founded, so the leader would use their offsets again.
func (m *Member) dropDeletedQueues(s *state) error {
	store := m.store.Load()
	if start, _ := store.Bounds(); start >= s.End {
		return nil
	}
	for topic, queues := range store.State().Next {
		for id := range queues {
			if s.Next[topic][id] > 0 || topic == "" || names.IsSystem(topic) || names.IsLight(topic) {
				continue
			}
			if q, _ := m.Store().Queue(topic, id); q.Min == q.Max {
				continue
			}
			if err := store.DropQueue(m.ctx, topic, id, s.End); err != nil { // it spares a queue that is younger than the snapshot
				return err
			}
		}
	}
	return nil
}
