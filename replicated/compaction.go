package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/inside"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/replicated/internal/raftdir"
)

// Compacted topics outlive the log. So a member that has missed a part of the log, or has lost compaction files, copies those of
// another member. Its own files stay until the copy is whole. compactor.WantedFile goes last, so a crash only repeats the work.
const (
	// verbCompaction requests the compaction logs. They follow the response, as compactor.Service.Share writes them.
	verbCompaction = "compaction"
	// incomingDir is laid out like a store, and takes the copy. It lies on the disk of the files that it replaces.
	incomingDir = compactlog.Root + "/incoming"
)

func (m *Member) compaction() *compactor.Service { return inside.Of(m.Store()).Compactor }

func (s *state) usesCompaction() bool {
	return len(s.Compaction.Topics) > 0 || slices.Contains(s.Kinds, kindCompaction)
}

// copyCompaction waits for another member's compaction logs, if this member needs them. It may replace the store.
func (m *Member) copyCompaction(target *state) error {
	if !m.mending.online || !m.compaction().Wants() {
		return nil
	}
	if start, _ := m.Store().Bounds(); !target.usesCompaction() && start <= target.Start {
		return m.compaction().Complete()
	}
	m.setCopying(target)
	return m.copyLasting(target, &lasting{
		name: "compacted topics", verb: verbCompaction, file: compactor.WantedFile, adopt: m.receiveCompaction,
		waiting: "a sound copy of the compacted topics; if no member has one, remove " + compactor.WantedFile +
			" to go on with keys that may be missing or out of date",
		wanted:   func() bool { return m.compaction().Wants() },
		complete: func() error { return errors.Join(m.compaction().Complete(), m.removeIncoming()) },
		unused: func(s *Status, logStart int64) bool { // that member would have stopped at the first compacted topic
			return !target.usesCompaction() && !slices.Contains(s.Kinds, kindCompaction) && s.LogStart >= logStart
		},
	})
}

func (m *Member) removeIncoming() error { return os.RemoveAll(filepath.Join(m.opts.Dir, incomingDir)) }

func (m *Member) receiveCompaction(from io.Reader) (peer bool, err error) {
	if err := errors.Join(m.removeIncoming(), m.withFiles(func(fsys mappedfile.FS) error { return fsys.MkdirAll(incomingDir, dirPerm) })); err != nil {
		return false, err
	}
	err = newdir.In(filepath.Join(m.opts.Dir, incomingDir), func(fsys mappedfile.FS) error { return compactor.Receive(fsys, from) })
	if err == nil {
		err = m.adoptCompaction()
	}
	return errors.Is(err, compactor.ErrTransfer), errors.Join(err, m.removeIncoming())
}

// adoptCompaction puts the received files in the place of the member's own.
func (m *Member) adoptCompaction() error {
	parts := []string{compactlog.OwnRoot, compactlog.PositionFile + ".bak", compactlog.PositionFile, compactlog.UnitRoot, compactlog.LogRoot}
	has := func(name string) bool { return exists(filepath.Join(m.opts.Dir, name)) }
	if !slices.ContainsFunc(parts, has) && !has(path.Join(incomingDir, compactlog.Root)) {
		return m.compaction().Complete()
	}
	m.mending.writing.Lock() // a later patch meets the closed store
	err := m.Store().Close(m.ctx)
	m.mending.writing.Unlock()
	if err = cmp.Or(err, context.Cause(m.ctx)); err != nil {
		return err
	}
	err = m.withFiles(func(fsys mappedfile.FS) (err error) {
		for _, name := range parts {
			if err = errors.Join(err, os.RemoveAll(filepath.Join(m.opts.Dir, name))); has(path.Join(incomingDir, name)) {
				err = errors.Join(err, fsys.Rename(path.Join(incomingDir, name), name))
			}
		}
		if err := errors.Join(err, fsys.SyncDir(compactlog.Root), fsys.SyncDir("."), m.removeIncoming()); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll(filepath.Join(m.opts.Dir, compactor.WantedFile)), fsys.SyncDir(raftdir.Name))
	})
	if err != nil {
		return err
	}
	m.opts.Logger.Info("compacted topics copied from another member")
	return m.openStore()
}

// checkShare refuses verbCompaction until this member knows every topic that was compacted when the caller's log began.
func (m *Member) checkShare(logStart int64) error {
	agreed := m.current()
	if start, end := m.Store().Bounds(); max(start, agreed.Start) < logStart || end < logStart || agreed.Index == 0 {
		return errors.New("this member has not caught up with its group")
	}
	return nil
}

// serveCompaction drops a receiver that stops reading.
func (m *Member) serveCompaction(conn net.Conn, logStart int64) {
	if err := m.compaction().Share(m.ctx, compareConn{conn, callTimeout}, logStart); errors.Is(err, mappedfile.ErrCorrupt) {
		m.warnOnce(fmt.Errorf("this member cannot send its compaction logs: %w", err))
	}
}

// mayExpire reports whether compaction allows the deletion of segments. Wanted files must reach up to the log. And a store that was
// opened again may lack queues until it is restored, so a removal could expire without effect.
func (m *Member) mayExpire(machine *rocketstore.StateMachine) bool {
	return !inside.Of(machine.Store()).Compactor.Wants() && (m.restored.Load() == machine || len(m.current().Compaction.Topics) == 0)
}

// restoreQueues passes a state to the store. A copied log may start after the state, whose queue offsets are then too low.
func (f fsm) restoreQueues(s *state) error {
	if err := f.dropDeletedQueues(s); err != nil {
		return err
	}
	if err := f.machine.Load().Restore(f.ctx, s.forStore()); err != nil {
		return err
	}
	if start, _ := f.Store().Bounds(); s.End < start {
		f.restored.Store(nil)
		return nil
	}
	f.restored.Store(f.machine.Load())
	return f.compaction().Anchor(f.ctx)
}

// catchUpQueues repeats restoreQueues once the entries have reached the log.
func (f fsm) catchUpQueues() error {
	if f.restored.Load() != nil {
		return nil
	}
	if start, _ := f.Store().Bounds(); f.state.End < start {
		return nil
	}
	return f.restoreQueues(f.state)
}
