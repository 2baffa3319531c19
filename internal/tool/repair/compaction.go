package repair

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/audit"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Compaction writes each faulty compaction log again, and moves its old files into the journal. Damaged and missing records come
// from the commit log. Damaged records that it no longer has are dropped, and [Journal].Lost lists them; an older value of such a
// key counts again, unless a round has removed it. The disk needs room for a copy of those logs. A dry run lists no new files.
func (r *Repair) Compaction(ctx context.Context) (_ *Journal, err error) {
	if _, missing := r.dir.MissingLog(ctx); missing {
		return nil, r.checkLog(ctx)
	}
	if err := r.checkTopics(ctx); err != nil {
		return nil, err
	}
	var made mappedfile.FS
	scratch := path.Join(derive.KeepDir(r.fsys), "compaction.new")
	if !r.DryRun && !r.dry {
		if err := safefile.RemoveAll(r.fsys, scratch); err != nil {
			return nil, err
		}
		defer func() { _ = safefile.RemoveAll(r.fsys, scratch) }() // a leftover only costs space
		made = derive.Sub(r.fsys, scratch)
	}
	store := audit.Open(ctx, r.dir)
	res, err := audit.Rewrite(ctx, store, made)
	store.Close()
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was changed", err)
	}
	p := &plan{Repair: r}
	if res.Positions != nil { // first, because the old file may claim too much for the new logs
		const why = "how far rounds have come"
		p.moveAside(compactlog.PositionFile+".bak", why)
		p.replace(compactlog.PositionFile, res.Positions, why)
	}
	next := []string{nextCheck}
	for _, q := range res.Queues {
		p.replaceCompacted(q, made, scratch)
		if q.Incomplete {
			next = append(next, q.String()+" still lacks what only its missing bytes had")
		}
	}
	if len(p.lost) > 0 {
		next = append(next, "send the lost keys again, because they now have an older value or none")
	}
	return p.run(ctx, "compaction", strings.Join(next, "; "))
}

func (p *plan) replaceCompacted(q audit.RewrittenQueue, made mappedfile.FS, scratch string) {
	for _, l := range q.Lost {
		p.lost = append(p.lost, Lost{Topic: q.Topic, QueueID: q.QueueID, From: l.From, To: l.To, NextReadable: l.NextReadable})
	}
	var placed []Step
	for _, folder := range archive.Folders(q.Name) {
		names, err := listFiles(p.fsys, folder)
		for _, name := range names {
			p.steps = append(p.steps, Step{Op: Move, File: name, Why: q.Why})
		}
		names = nil
		if made != nil && err == nil {
			names, err = listFiles(made, folder)
		}
		for _, name := range names {
			placed = append(placed, Step{Op: Place, File: name, Why: "written again", prepared: path.Join(scratch, name)})
		}
		p.err = errors.Join(p.err, err)
	}
	p.steps = append(p.steps, placed...)
}

// archivesStay returns a remark for a repair of the commit log, if an archive may have some of the lost messages. Only a cut
// changes compaction logs.
func (p *plan) archivesStay(compaction bool) string {
	topics, _ := compacted.Topics(p.fsys) // a check reports the error
	switch {
	case compaction && slices.ContainsFunc(p.lost, func(l Lost) bool { return slices.Contains(topics, l.Topic) }):
		return "; compaction logs and tiered storage keep their copies of the lost messages"
	case len(p.lost) > 0 && tiered.HasSigns(p.fsys):
		return "; tiered storage keeps its copies of the lost messages"
	}
	return ""
}
