package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// errCaughtUp ends the link of a copy with UntilCaughtUp.
var errCaughtUp = errors.New("caught up")

// link is one connection of a [Copy] to its master.
type link struct {
	*Copy
	master *master
	store  *assembly.Store
	tables *tableWriter

	initial    masterState   // when the link began
	ownEnd     int64         // end of the copy's log when the link began
	synced     atomic.Int64  // raised by the follower
	progressed chan struct{} // signals that synced has risen
	answered   bool          // the HA port sent a frame; valid after run
	haAddr     string
}

func (l *link) run(ctx context.Context) (err error) {
	if l.haAddr, err = l.findHA(ctx, l.master); err != nil {
		return err
	}
	// Connect first. If the master restarts after the checks below, this connection breaks and acknowledges nothing.
	conn, err := l.connectHA(ctx, l.haAddr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if l.initial, err = l.master.state(ctx); err != nil {
		return err
	}
	from, err := l.findStart(ctx)
	if err == nil && l.ownEnd == 0 && from > 0 {
		err = l.markPartial(ctx)
	}
	if err != nil {
		return err
	}
	if l.ownEnd == 0 && l.master.ours && from > l.tables.keptBefore {
		return l.fetchKept(ctx)
	}
	l.synced.Store(from)
	l.tracker.setSynced(from)
	l.tracker.setMaster(l.initial)
	f := newFollower(l.store, conn, from, l.trackSynced)
	f.log.masterEnd, f.log.restarts = l.initial.end, &l.tables.restarts
	if from == 0 && l.initial.end > f.log.segmentSize/2 { // otherwise the newest segment is the first one
		f.skipFirstByte()
	}
	err = runTogether(ctx, conn, f.receive, f.sendReports, l.watchMaster, l.copyTables)
	l.answered = f.answered
	if _, broken := errors.AsType[linkError](err); broken && !l.answered && !errors.Is(err, ErrCredentials) {
		return fmt.Errorf("the HA port %s sent nothing; does the master allow this address? %w", conn.RemoteAddr(), err)
	}
	return err
}

// findStart returns the physical offset to request. A Java master counts that request as an acknowledgment, so it must be
// a record that both sides have. The follower compares everything after it.
func (l *link) findStart(ctx context.Context) (int64, error) {
	start, end := l.store.Bounds()
	l.ownEnd = end
	switch {
	case end == 0:
		return max(l.initial.start, l.tables.keptBefore), nil
	case start == end && end == l.initial.start:
		return l.initial.start, nil
	case end <= l.initial.start:
		return 0, behind(end, l.initial.start)
	case start >= l.initial.end:
		return 0, &DivergedError{end: end}
	}
	at, err := l.store.LastRecord(ctx)
	if err != nil {
		return 0, err
	}
	// After the last record, try the first of each segment. Those are record boundaries in every log.
	size := l.store.Log().SegmentSize()
	for ; at > l.initial.start && at >= start; at = (at - 1) / size * size {
		if at >= l.initial.end {
			continue
		}
		if has, err := l.master.hasRecord(ctx, l.store, at); has || err != nil {
			return at, err
		}
	}
	return max(start, l.initial.start), nil
}

func (l *link) trackSynced(offset int64) {
	l.synced.Store(offset)
	l.tracker.setSynced(offset)
	switch {
	case offset < l.ownEnd:
	case offset < l.initial.end:
		l.tracker.setState(Copying)
	default:
		l.tracker.setState(Following)
	}
	wait.Signal(l.progressed)
}

// watchMaster polls the bounds of the master's log. A Java master sends only heartbeats once it has deleted the next segment.
func (l *link) watchMaster(ctx context.Context) error {
	for {
		wait.For(ctx, time.Second)
		state, err := l.master.state(ctx)
		if err != nil {
			return err
		}
		l.tracker.setMaster(state)
		if at := l.synced.Load(); at < state.start {
			return linkError{behind(at, state.start)} // the next link decides, because more bytes may have arrived
		}
	}
}

// copyTables saves each snapshot of the master's tables as soon as the log has caught up with it.
func (l *link) copyTables(ctx context.Context) error {
	for staged := false; ; {
		t, err := l.master.tables(ctx)
		if err != nil {
			return err
		}
		if t.state.boot != l.initial.boot {
			return linkError{errors.New("the master has restarted")}
		}
		if err := l.awaitSynced(ctx, l.ownEnd); err != nil { // until then it may be the wrong master
			return err
		}
		if err := l.tables.addPolicies(t); err != nil {
			return err
		}
		if !staged {
			l.store.Compactor().KnowUpTo(t.state.end)
		}
		if err := l.awaitSynced(ctx, t.state.end); err != nil {
			return err
		}
		if err := l.copyEnds(ctx, t); err != nil {
			return err
		}
		if err := l.tables.save(ctx, t); err != nil {
			return err
		}
		if staged { // the log and the tables have now caught up with those files
			return errStaged
		}
		if staged, err = l.fetchState(ctx); err != nil {
			return err
		} else if staged {
			continue
		}
		l.warnPartial()
		if l.UntilCaughtUp {
			return errCaughtUp
		}
		wait.For(ctx, cmp.Or(l.tablesEvery, 5*time.Second))
	}
}

func (l *link) awaitSynced(ctx context.Context, offset int64) error {
	for l.synced.Load() < offset {
		select {
		case <-l.progressed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
