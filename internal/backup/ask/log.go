// Package ask reads records from a backup by queue, key, offset and time. It fetches only the blocks that may hold them.
package ask

import (
	"context"
	"errors"
	"io/fs"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Log shows a whole history as a store directory for read.Open, and implements [pushdown.Log]. It is not safe for concurrent use.
type Log struct {
	fs.FS

	ctx context.Context // for the reads that take none, like those of FS
	fetcher
	near  records // the blocks that RecordAt has read last
	heads heads
}

var _ pushdown.Log = (*Log)(nil)

// Open fetches the newest state of a history. The log can be read until ctx ends.
func Open(ctx context.Context, h *history.History) (*Log, error) {
	files, err := restore.Whole(ctx, h)
	if err != nil {
		return nil, err
	}
	return &Log{FS: files, ctx: ctx, history: h}, nil
}

// Bounds implements [pushdown.Log].
func (l *Log) Bounds() (start, end int64) {
	s := history.SpanOf(l.history.Packs)
	return s.From, s.To
}

// Pieces implements [pushdown.Log]. It goes on after a damaged pack. It ends after a failed request, so that no cursor passes
// records that a later run can read.
func (l *Log) Pieces(ctx context.Context, q *pushdown.Query, from, to int64) iter.Seq2[pushdown.Piece, error] {
	return func(yield func(pushdown.Piece, error) bool) {
		var found records
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(l.ctx, cancel)()
		packs := l.history.Packs
		for i, p := range packs {
			if before := packs[max(i-1, 0)]; max(before.To, from) < min(p.From, to) &&
				mayHold(q, history.Span{From: before.To, To: p.From, Oldest: min(before.Time, p.Oldest), Time: max(before.Time, p.Oldest)}) &&
				!yield(pushdown.Piece{From: before.To, To: p.From, Gap: true}, nil) {
				return
			}
			part := pushdown.Piece{From: max(p.From, from), To: min(p.To, to)}
			if part.From >= part.To || !mayHold(q, history.SpanOf(packs[i:i+1])) {
				continue
			}
			known, err := l.collect(ctx, p, q, &found)
			switch {
			case err != nil:
				if !yield(pushdown.Piece{}, err) || !errors.Is(err, mappedfile.ErrCorrupt) {
					return
				}
			case !known:
				if !yield(part, nil) {
					return
				}
			default:
				for r := range found.between(part.From, part.To) {
					if allows(q, new(rowOf(r)), nil) && !yield(pushdown.Piece{Record: r}, nil) {
						return
					}
				}
			}
		}
	}
}

// RecordAt implements [pushdown.Log].
func (l *Log) RecordAt(offset int64) (r *commitlog.Record, known bool, err error) {
	p, ok := l.history.PackAt(offset)
	if r = l.near.at(offset); r != nil || !ok {
		return r, true, nil
	}
	known, err = l.collect(l.ctx, p, &pushdown.Query{At: &offset}, &l.near)
	return l.near.at(offset), known, err
}
