package consensus

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/engine/vacancy"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// A group and RestoreIfEmpty
//
// Only a founder restores. All members have then answered that they have no group, and they agree on one founder. The others
// copy its log, as from any store. So a member whose group exists never restores, whatever the bucket has.
//
// An earlier start may have left empty stores, or a whole group without a record. If the bucket has records, such a member
// empties its directory at its start. To raft that is a lost disk, so a member of a group first makes sure that no other has a
// record: the group may need its vote. Once all are empty, they found a new group. Until then, a leader does not serve.

// start returns the steps that prepare the member's directory. The member's status shows what they wait for.
func (m *Member) start() offsite.Start {
	o := &m.opts.Store
	place := storedir.Place{Dir: m.opts.Dir, LogDirs: o.LogDirs, ReadOnlyLogDirs: o.ReadOnlyLogDirs}
	return offsite.Start{Backup: o.Backup, Place: place, Logger: m.opts.Logger, Report: func(what string) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.waiting = what
	}}
}

// dropEmptyStore empties a directory without a group whose store has no record, if the bucket has some. It runs before the
// member answers, because two stores would end the founding.
func (m *Member) dropEmptyStore(ctx context.Context) error {
	start := m.start()
	if !start.Restores() || !m.hasData.Load() {
		return nil
	}
	return m.clearIf(ctx, func(vacancy.Content) bool { return start.Glance(ctx) })
}

// leaveEmptyGroup empties the directory if no member has a record, but the bucket has some.
func (m *Member) leaveEmptyGroup() error {
	start := m.start()
	if !start.Restores() || m.identity.ID == "" {
		return nil
	}
	return m.clearIf(m.ctx, func(vacancy.Content) bool {
		return !m.mayHaveRecordInRaft() && start.Glance(m.ctx) && m.allAreEmpty()
	})
}

// waitsForEmpty is the [Status].Waiting of a member in allAreEmpty. It tells that member from one that still opens its store.
const waitsForEmpty = "all members to say whether they have a record; if none has, the group starts from its backup"

// allAreEmpty waits until a member has a record, or all have said that they have none.
func (m *Member) allAreEmpty() bool {
	m.setWaiting(waitsForEmpty)
	defer m.setWaiting("")
	for {
		empty := 0
		for _, s := range m.survey(m.ctx, m.opts.Peers) {
			if s.Group != "" && s.LogEnd > 0 {
				return false
			}
			if s.Group == "" || s.Waiting == waitsForEmpty || s.Role.takesEntries() {
				empty++
			}
		}
		if empty == len(m.opts.Peers) {
			return true
		}
		if !wait.For(m.ctx, m.pollEvery()) {
			return false
		}
	}
}

// clearIf makes the member a new one, if its directory has no record and want agrees.
func (m *Member) clearIf(ctx context.Context, want func(vacancy.Content) bool) error {
	cleared, err := m.start().ClearIf(ctx, want)
	if err != nil || !cleared {
		return err
	}
	m.opts.Logger.Info("removed a store that had no record", "dir", m.opts.Dir)
	m.hasData.Store(false)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.identity = identity{}
	return nil
}

// mayHaveRecordInRaft reports whether the member may have acknowledged a record that its store lacks.
func (m *Member) mayHaveRecordInRaft() bool {
	files, err := m.openRaftFiles()
	if err != nil {
		return true
	}
	defer func() { _ = files.Close() }() // the member opens the files again, or deletes them
	saved, stateErr := lastState(files.Snapshots)
	first, firstErr := files.FirstIndex()
	last, lastErr := files.LastIndex()
	if errors.Join(stateErr, firstErr, lastErr) != nil || saved.End > 0 || files.Testimony().Doubt {
		return true
	}
	for index := max(first, 1); index <= last; index++ {
		var l raft.Log
		if files.GetLog(index, &l) != nil || logEndAfter(&l) > 0 {
			return true
		}
	}
	return false
}

// prepareToFound restores the backup into the founder's directory if that has no record, or refuses to begin a log beside the backup's.
func (m *Member) prepareToFound() error {
	if err := m.start().Prepare(m.ctx); err != nil {
		return err
	}
	return m.withFiles(m.examineStore)
}

// clearForCopy removes an unfinished restore before the member joins a group. With RestoreIfEmpty, it also removes a store
// without a record.
func (m *Member) clearForCopy() error {
	unfinished := exists(filepath.Join(m.opts.Dir, layout.Restore))
	mayGo := m.hasData.Load() && m.start().Restores()
	if !unfinished && !mayGo {
		return nil
	}
	return m.clearIf(m.ctx, func(vacancy.Content) bool { return true })
}

// checkBackupIsEmpty keeps a leader with RestoreIfEmpty from beginning a log if the bucket has one. It waits for the bucket.
func (m *Member) checkBackupIsEmpty(ctx context.Context) error {
	start := m.start()
	if !start.Restores() || m.current().End > 0 {
		return nil
	}
	holding, err := start.Await(ctx)
	if ctx.Err() != nil {
		return ErrNotLeader
	}
	if err != nil || holding != offsite.Records {
		return err
	}
	return fmt.Errorf("group %s has no record, but its backup has some: stop all members, and start them again with --restore-if-empty", m.opts.Name)
}
