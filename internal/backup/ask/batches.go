package ask

import (
	"errors"
	"math"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// heads holds the atomic batches that may reach into one pack.
type heads struct {
	pack  history.Pack
	spans []batchlog.Span // Unfinished until a record asks; Broken if only the files can tell
	known bool
}

// BatchOf implements [pushdown.Log]. A regular pack has no broken batch, so a head alone describes a batch that ends in its pack.
func (l *Log) BatchOf(offset, storeTime int64) (_ batchlog.Span, known bool, err error) {
	h := &l.heads
	if offset < h.pack.From || offset >= h.pack.To {
		p, _ := l.history.PackAt(offset)
		if *h, err = l.readHeads(p); err != nil {
			return batchlog.Span{}, false, err
		}
	}
	i := sort.Search(len(h.spans), func(i int) bool { return h.spans[i].Start > offset }) - 1
	if i < 0 || h.spans[i].StoreTime != storeTime {
		return batchlog.Span{}, h.known, nil
	}
	s := &h.spans[i]
	if s.State == batchlog.Unfinished {
		err = l.finish(s)
	}
	if s.State != batchlog.Whole || offset >= s.End {
		return batchlog.Span{}, s.State == batchlog.Whole, err
	}
	return *s, true, nil
}

// readHeads also reads earlier packs whose times overlap. All records of a batch have one store time.
func (l *Log) readHeads(p history.Pack) (heads, error) {
	h := heads{pack: p, known: true}
	q := &pushdown.Query{Topic: pushdown.Named(names.BatchTopic), Queue: new(int32(batchlog.HeadQueue)), Since: p.Oldest, Until: p.Time}
	for piece, err := range l.Pieces(l.ctx, q, p.From-batchlog.MaxSpan, p.To) {
		if e, ok := errors.AsType[*history.ObjectError](err); ok && e.Name != p.Name && errors.Is(err, mappedfile.ErrCorrupt) {
			piece.Gap = true // its heads are lost
		} else if err != nil {
			return heads{}, err
		}
		if piece.Record == nil {
			h.spans, h.known = nil, piece.Gap
		} else if s, ok := batchlog.Begin(piece.Record); ok {
			h.spans = append(h.spans, s)
		}
	}
	return h, nil
}

// finish finds the end of a batch. If it may go on in another pack, its records are counted.
func (l *Log) finish(s *batchlog.Span) error {
	if p := l.heads.pack; s.Start >= p.From && s.End+s.Missing+commitlog.BlankSize <= p.To {
		s.State, s.End, s.Found, s.Missing = batchlog.Whole, s.End+s.Missing, s.Records, 0
		return nil
	}
	for piece, err := range l.Pieces(l.ctx, &pushdown.Query{Since: s.StoreTime, Until: s.StoreTime}, s.End, math.MaxInt64) {
		if err != nil {
			return err
		}
		if piece.Record == nil || !s.Add(piece.Record) {
			break
		}
		if s.State == batchlog.Whole {
			return nil
		}
	}
	s.State = batchlog.Broken
	return nil
}
