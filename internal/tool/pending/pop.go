package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// position is the place of a message in its topic.
type position struct {
	queueID     int32
	queueOffset int64
}

// collectPops fills popped. It also keeps the jobs whose message the log lacks, because an archive may have it.
func (l *lister) collectPops(ctx context.Context) {
	where := pops.InQueues
	if l.hasJobRecords {
		where = pops.InLog
	} else if !l.hasPopFiles() {
		return
	}
	jobs, err := timers.Jobs(ctx, l.dir, where)
	if err != nil {
		if ctx.Err() == nil {
			l.report(unreadable(derive.CommitLogDir, "popped messages are missing from the list", err))
		}
		return
	}
	for _, err := range jobs.Unreadable {
		if file, ok := errors.AsType[*pops.FileError](err); ok {
			l.report(unreadable(file.File, "popped messages are missing from the list", file.Err))
		} else if !errors.Is(err, mappedfile.ErrCorrupt) { // the first pass has reported that
			l.report(unreadable(derive.CommitLogDir, "a record about jobs is ignored, so the list may be wrong", err))
		}
	}
	if l.query.Losses {
		l.reportLosses(ctx, jobs)
	}
	l.jobs = jobs
	for _, gq := range jobs.Queues {
		for at, j := range gq.Jobs {
			if !j.Removed && !gq.IsUnread(j) && l.query.wantsGroup(gq.Name) {
				l.addPop(gq.Name, gq.StoredTopic(), position{gq.ID, at}, j)
			}
		}
	}
}

// hasPopFiles reports whether the store may have POP state outside its log.
func (l *lister) hasPopFiles() bool {
	return slices.ContainsFunc([]string{layout.PopDatabase, revive.OrderFile, revive.OrderFile + ".bak"}, func(name string) bool {
		_, err := fs.Stat(l.dir.FS, name)
		return !errors.Is(err, fs.ErrNotExist)
	})
}

func (l *lister) addPop(group, topic string, at position, j *pops.Job) {
	if l.popped[topic] == nil {
		l.popped[topic] = map[position]map[string]*pops.Job{}
	}
	if l.popped[topic][at] == nil {
		l.popped[topic][at] = map[string]*pops.Job{}
	}
	l.popped[topic][at][group] = j
}

// visitPopped yields a message once for each group that has it open, and forgets these pops.
func (l *lister) visitPopped(r *read.LogRecord) error {
	open, at := l.popped[string(r.Topic)], position{r.QueueID, r.QueueOffset}
	groups := open[at]
	if groups == nil {
		return nil
	}
	if r.Archive == "" && l.deleted(&r.Record) {
		u, ok, err := l.dir.UnitAt(string(r.Topic), r.QueueID, r.QueueOffset)
		if err != nil {
			return err
		}
		if ok && u.PhysicalOffset > r.PhysicalOffset {
			return nil // a newer message has this queue offset
		}
	}
	delete(open, at)
	it := l.Origin(r)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		j := groups[group]
		it.Kind, it.Group, it.Due, it.LastError = Unacknowledged, group, j.Deadline, j.Reason(&r.Record, l.dir.IsStopped)
		it.Attempts = j.Attempts(&r.Record, group)
		it.Retrying = j.Failed && !j.InLine()
		it.Topic = cmp.Or(poppedTopic(string(r.Topic), group), it.Topic)
		if err := l.emit(it, r); err != nil {
			return err
		}
	}
	return nil
}

// visitUnseenPops handles the pops whose messages the second pass has not met.
func (l *lister) visitUnseenPops(ctx context.Context) error {
	if !l.query.wants(Unacknowledged, Retrying) {
		return nil
	}
	for _, topic := range slices.Sorted(maps.Keys(l.popped)) {
		if err := l.visitArchivedPops(ctx, topic); err != nil {
			return err
		}
		for _, at := range slices.SortedFunc(maps.Keys(l.popped[topic]), func(a, b position) int {
			return cmp.Or(cmp.Compare(a.queueID, b.queueID), cmp.Compare(a.queueOffset, b.queueOffset))
		}) {
			if err := l.visitUnseenPop(topic, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// visitArchivedPops finds the messages of a topic that only a compaction log or tiered storage has.
func (l *lister) visitArchivedPops(ctx context.Context, topic string) error {
	f := find.Filter{Topic: topic, FromQueueOffset: math.MaxInt64}
	for at := range l.popped[topic] {
		f.FromQueueOffset, f.ToQueueOffset = min(f.FromQueueOffset, at.queueOffset), max(f.ToQueueOffset, at.queueOffset+1)
	}
	if f.ToQueueOffset == 0 {
		return nil
	}
	for r, err := range find.WithArchived(ctx, l.dir, nil, find.ArchiveOptions{Filter: f, OlderOnly: true}, l.report) {
		if err == nil && r.Damaged == "" {
			err = l.visitPopped(&r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// visitUnseenPop finds the message of a light queue, or one that a running broker has just stored. It reports any other as gone.
func (l *lister) visitUnseenPop(topic string, at position) error {
	u, ok, err := l.dir.UnitAt(topic, at.queueID, at.queueOffset)
	if err != nil {
		return err
	}
	hasMessage := ok && u.Valid() && !u.IsFiller()
	hiddenFromPass := u.PhysicalOffset >= l.end || strings.HasPrefix(topic, names.LightQueuePrefix)
	if hasMessage && hiddenFromPass {
		r, ok, err := l.dir.RecordAt(u.PhysicalOffset, finding.Ignore)
		if err != nil {
			return err
		}
		if ok && r.Damaged == "" {
			r.Topic, r.QueueID, r.QueueOffset = []byte(topic), at.queueID, at.queueOffset
			return l.visitPopped(&r)
		}
	}
	l.report(finding.Finding{
		Kind: finding.NotRead, Severity: finding.Warning, File: path.Join(recovery.QueueDir, topic),
		Text: fmt.Sprintf("%s/%d/%d is not acknowledged by %s, but its record is deleted or damaged", topic, at.queueID, at.queueOffset,
			strings.Join(slices.Sorted(maps.Keys(l.popped[topic][at])), ", ")),
	})
	return nil
}

// reportLosses says which groups the next opening moves back. The list cannot show the jobs that will come again.
func (l *lister) reportLosses(ctx context.Context, jobs *pops.State) {
	if jobs.HasNewSkip(derive.SkippedBefore(l.dir.Mapped(), 0)) { // only a search finds the records that a repair has removed
		var err error
		if jobs, err = timers.Jobs(ctx, l.dir, pops.WithLosses); err != nil {
			l.report(unreadable(derive.CommitLogDir, "jobs may be missing from the list", err))
			return
		}
	}
	for _, loss := range jobs.Lost {
		l.report(unreadable(derive.CommitLogDir, "jobs may be missing from the list", loss))
	}
}
