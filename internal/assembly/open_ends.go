package assembly

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// loadEnds makes the queues continue where the table says, and their files show that.
func (s *opener) loadEnds() error {
	mayBeCut := s.Mode() == Writer || s.Mode() == Tool && s.report.TruncatedAt >= 0 // a copy may get its kept files before its log
	if mayBeCut && s.report.LogEnd > 0 {
		if err := s.unlistLog(s.report.LogEnd); err != nil {
			return err
		}
	}
	if err := s.resumeKeptQueues(); err != nil {
		return err
	}
	if s.Mode().isMember() { // a member's group says where the queues continue
		return nil
	}
	s.ends.Apply(s.queues)
	if s.Mode().OnlyReads() {
		return s.queues.InMemory(s.recordGaps)
	}
	s.postponed.Add(postponed.Fillers)
	if s.replayPostponed() { // a queue that looks short may only wait for its units
		return nil
	}
	return unlessDiskFull(s.finishEnds())
}

// unlessDiskFull returns nil for the error of a full disk, because such a disk must still open. The step stays postponed.
func unlessDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

// reviewEnds makes the queues continue after what the archives hold, and applies the rule for groups that are past the end.
// A member is left alone: its lost messages come back from its group, with their old offsets.
func (s *opener) reviewEnds() error {
	if s.Mode().isMember() || belongsToGroup(s.fsys) {
		return nil
	}
	for q, end := range s.compactor.Ends() {
		ends.Raise(q, end)
	}
	for q, end := range s.tiered.Ends() {
		ends.Raise(q, end)
	}
	found := s.raiseForGroups()
	if s.replayPostponed() { // the groups may only be ahead of the replay
		s.postponed.Add(postponed.Groups)
		return s.saveEndsIfRoom()
	}
	mayBeFollower := s.Mode().Holds()
	if !mayBeFollower && !s.refused {
		s.lowerGroups(found)
	} else if len(found) > 0 {
		s.postponed.Add(postponed.Groups)
	}
	s.reportGroups(found)
	if s.Mode().OnlyReads() {
		return s.queues.InMemory(s.recordGaps)
	}
	if err := s.recordGaps(); err != nil {
		return err
	}
	return s.saveEndsIfRoom()
}

// saveEndsIfRoom saves the table now, or else before the first put. So no crash can cause a queue offset to be used twice.
func (s *opener) saveEndsIfRoom() error {
	s.postponed.Add(postponed.Ends)
	return unlessDiskFull(s.saveEnds())
}

// maxGroupWarnings limits the warnings of groups past the end. A file from another store may have thousands.
const maxGroupWarnings = 20

// reportGroups adds a warning for each group that was past the end.
func (s *opener) reportGroups(found []*groupPastEnd) {
	if s.refused { // the queues are not recovered
		return
	}
	listed := min(len(found), maxGroupWarnings)
	for i, g := range found[:listed] {
		w := g.warning(s.progress.OffsetsFile().File())
		if i == listed-1 && len(found) > listed {
			w.Text += fmt.Sprintf("; %d more offsets were past the end", len(found)-listed)
		}
		s.report.Warnings = append(s.report.Warnings, w)
	}
}

// rebuiltKinds are the warnings of recovery after which the store is whole again, because the log has all that was wrong.
var rebuiltKinds = []string{
	kinds.QueueBehind, kinds.QueueGone, kinds.QueueFileGone, kinds.WrongUnit, kinds.IndexRebuilt,
	kinds.Checkpoint, kinds.StaleRedo, kinds.StateTable, kinds.DelayLevels, kinds.DelayProgress, mappedfile.ForeignFile,
}

// trackLosses records what recovery has found that can explain a group past the end.
func (s *opener) trackLosses() {
	mayMeanLoss := func(w recovery.Warning) bool { return !slices.Contains(rebuiltKinds, w.Kind) }
	troubled := s.report.Unclean || s.replayPostponed() || slices.ContainsFunc(s.report.Warnings, mayMeanLoss)
	troubledLog := troubled && s.report.LogEnd > 0
	s.losses.Troubled = troubledLog || s.refused || s.opts.Recovery.StartAnew
	s.losses.LogGone = max(s.report.LogStart, s.lostLog())
}

// restartDeleted moves the groups of a topic that RocketMQ has deleted to offset 0; 4.9 keeps their offsets. The queues then
// begin again at 0, which is how a copy of the log tells the new messages from the deleted ones.
func (s *opener) restartDeleted() {
	reported := map[string]bool{}
	for _, w := range s.report.Warnings {
		if w.Kind == kinds.DeletedTopic {
			reported[w.File] = true
		}
	}
	var rules *derive.Deletions
	if s.shape.positions == nil { // the records may lie before the walk
		rules, _ = derive.LoadDeletions(s.fsys) // recovery has reported damage
	}
	if rules == nil && len(reported) == 0 {
		return
	}
	for _, p := range s.progress.List() {
		if _, end := bounds(s.queues.Lookup(p.Topic, p.QueueID)); p.Offset <= 0 || end > 0 || s.ends.Next(p.Topic, p.QueueID) > 0 {
			continue
		}
		if reported[path.Join(recovery.QueueDir, p.Topic)] || rules.Has(&commitlog.Record{Topic: []byte(p.Topic), QueueID: p.QueueID}) {
			s.progress.SetOffset(p.Topic, p.Group, p.QueueID, 0)
		}
	}
}
