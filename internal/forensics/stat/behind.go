package stat

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Backlog knows the messages that some rows of [Result.Lags] count.
type Backlog struct {
	Lag int64 // the sum of those rows

	wants  func(*GroupLag) bool
	unread map[names.Queue]func(at int64) bool
	work   map[place]bool // the present records of jobs and retries
}

type place struct {
	names.Queue
	at int64
}

// Behind counts as [Run] does, and returns the backlog of the rows that wants accepts.
func Behind(ctx context.Context, d *read.Dir, wants func(*GroupLag) bool, report func(finding.Finding)) (*Backlog, error) {
	b := &Backlog{wants: wants, unread: map[names.Queue]func(int64) bool{}, work: map[place]bool{}}
	_, err := Run(ctx, d, Options{LogOnly: true, behind: b}, report)
	return b, err
}

// Has reports whether a message is a part of the backlog.
func (b *Backlog) Has(r *commitlog.Record) bool {
	if !r.SysFlag.Queued() {
		return false
	}
	found := b.hasPlace(r.Topic, r.QueueID, r.QueueOffset)
	derive.LightClaims(r, func(queue []byte, at int64) { found = found || b.hasPlace(queue, 0, at) })
	return found
}

func (b *Backlog) hasPlace(topic []byte, id int32, at int64) bool {
	q := names.Queue{Topic: string(topic), ID: id}
	isUnread := b.unread[q]
	return b.work[place{q, at}] || isUnread != nil && isUnread(at)
}

// noteBehind adds the wanted rows of a group and a topic to the backlog. Their lags must be final.
func (s *counter) noteBehind(v *backlog.View, k pops.Key, g groupRows, work []backlog.Work) {
	b, rows := s.o.behind, s.out.Lags[g.first:]
	if b == nil || len(g.spans) == 0 {
		return
	}
	for i, span := range g.spans {
		q := names.Queue{Topic: k.Topic, ID: span.ID}
		if whole, ok := s.archived[q]; ok {
			span = whole
		}
		if b.wants(&rows[i]) && rows[i].Lag > 0 {
			b.Lag, b.unread[q] = b.Lag+rows[i].Lag, v.IsUnread(k, span)
		}
	}
	for _, w := range work {
		if i, _ := w.CountsIn(g.spans); w.Stage != backlog.SentBack && b.wants(&rows[i]) {
			b.work[place{names.Queue{Topic: w.StoredTopic(), ID: w.ID}, w.Offset}] = true
		}
	}
}
