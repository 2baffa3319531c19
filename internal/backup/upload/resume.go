package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// maxFetched is how many packs are fetched to tell a cut log from another store's.
const maxFetched = 4

// survey compares a listing with the log.
type survey struct {
	*logCopy
	listing    *history.Listing
	start, end int64          // of the log
	unreadable bool           // the log has no record where it was compared; a member may still repair that
	starts     map[int64]bool // the offsets before which the store has no byte

	forked  bool     // the log does not lead to the newest state
	notices []string // about forks and damage
	loss    string   // see findLosses
}

func (l *logCopy) survey(ctx context.Context) (*survey, error) {
	listing, err := history.List(ctx, l.opts.Bucket, l.opts.Keys)
	if err != nil {
		return nil, err
	}
	s := &survey{logCopy: l, listing: listing, starts: map[int64]bool{}}
	segments, err := l.source.Log()
	for i, seg := range segments {
		s.start = segments[0].Start
		s.starts[seg.Start] = i == 0 || segments[i-1].Start+segments[i-1].Length < seg.Start
	}
	return s, err
}

// resume finds where the upload continues.
func (u *Uploader) resume(ctx context.Context, source *snapshot.View, segmentSize int64, cuts int) (*survey, error) {
	u.log = nil
	u.needs.Store(0)
	u.cuts.Store(int64(cuts))
	l := &logCopy{Uploader: u, source: source, segmentSize: segmentSize, present: map[span]bool{}}
	l.encoder.Keys, l.encoder.Uploader = u.opts.Keys, rand.Uint64()
	s, err := l.survey(ctx)
	if err != nil {
		return nil, err
	}
	if s.end, err = u.store.End(ctx, s.start); err != nil {
		return nil, err
	}
	if u.state, err = resumeState(ctx, &u.opts, s.listing); err != nil {
		return nil, err
	}
	if err := s.findBase(ctx); err != nil {
		return nil, err
	}
	if err := s.checkFork(ctx); err != nil {
		return nil, err
	}
	if err := s.findTails(); err != nil {
		return nil, err
	}
	if err := s.findLosses(ctx); err != nil {
		return nil, err
	}
	for _, p := range s.listing.Packs {
		if p.Kind == pack.Full && p.From >= l.base.offset {
			l.present[spanOf(p.Name)] = true
		}
	}
	u.state.continueAt(l.at)
	u.log = l
	return s, nil
}

// linked returns the packs before which the bucket lacks nothing that the store has. They may be of any history.
func (s *survey) linked(withTails bool) (packs []history.Pack) {
	reached := map[place]bool{}
	for _, p := range s.listing.Packs {
		if !withTails && p.Kind != pack.Full {
			continue
		}
		if at := spanOf(p.Name); s.starts[p.From] || reached[at.from] {
			packs = append(packs, p)
			reached[at.to] = true
		}
	}
	return packs
}

// equals reports whether the log has the bytes of a pack. A pack without a record proves nothing.
func (s *survey) equals(p history.Pack) (bool, error) {
	if p.From < s.start || p.To > s.end {
		return false, nil
	}
	log, err := s.readSpan(spanOf(p.Name))
	return err == nil && spanOf(p.Name).holds(log) && s.recordEdge(p.From, log), err
}

// findBase starts after the last full pack that equals the log, or else at the start of the log.
func (s *survey) findBase(ctx context.Context) error {
	for _, p := range slices.Backward(s.linked(false)) {
		if equal, err := s.equals(p); err != nil {
			return err
		} else if equal {
			s.startAt(spanOf(p.Name).to)
			s.needs.Store(p.From)
			s.time = p.Time
			return nil
		}
	}
	related, found, err := s.findRelated(ctx)
	if err == nil && !found {
		err = s.checkNotWiped(ctx)
	}
	if err != nil {
		return err
	}
	if found && related.From == s.start {
		s.startAt(spanOf(related.Name).from)
	} else {
		s.startAt(s.placeBeforeLog())
	}
	s.needs.Store(s.start)
	return nil
}

// placeBeforeLog returns the end of the bucket if that is before the log. Otherwise it returns the start of the log, with the sum of
// the only history that leads there.
func (s *survey) placeBeforeLog() place {
	packs, ends := s.listing.Packs, map[place]bool{}
	if n := len(packs); n > 0 && packs[n-1].To < s.start {
		return spanOf(packs[n-1].Name).to
	}
	var at place
	for _, p := range packs {
		if p.To == s.start {
			at = spanOf(p.Name).to
			ends[at] = true
		}
	}
	if len(ends) != 1 || s.takesOver() {
		return place{offset: s.start}
	}
	return at
}

// findRelated returns an early pack that has a record of the log.
func (s *survey) findRelated(ctx context.Context) (_ history.Pack, found bool, _ error) {
	packs := slices.DeleteFunc(slices.Clone(s.listing.Packs), func(p history.Pack) bool { return p.From < s.start || p.From >= s.end })
	slices.SortStableFunc(packs, func(a, b history.Pack) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(b.Time, a.Time)) })
	for _, p := range packs {
		if equal, err := s.equals(p); equal || err != nil {
			return p, equal, err
		}
	}
	for _, p := range packs[:min(len(packs), maxFetched)] {
		shares, err := s.sharesRecord(ctx, p)
		failed := err != nil && !errors.Is(err, mappedfile.ErrCorrupt) // a damaged pack only proves nothing
		if shares || failed {
			return p, shares, err
		}
	}
	return history.Pack{}, false, nil
}

// sharesRecord compares only what an erasure leaves of a record.
func (s *survey) sharesRecord(ctx context.Context, p history.Pack) (bool, error) {
	own, err := s.readSpan(span{place{offset: p.From}, place{offset: min(p.To, s.end, p.From+maxEdge)}})
	if err != nil {
		return false, err
	}
	stored := map[[3]int64]bool{}
	for r := range history.Records(p, own) {
		stored[[3]int64{r.PhysicalOffset, int64(r.Size), r.StoreTimestamp}] = true
	}
	if len(stored) == 0 {
		s.unreadable = true
		return false, nil
	}
	s.buffer = nil // the listing needs as much
	log, err := s.listing.Read(ctx, p)
	for r := range history.Records(p, log) {
		if stored[[3]int64{r.PhysicalOffset, int64(r.Size), r.StoreTimestamp}] {
			return true, nil
		}
	}
	return false, err
}

// checkNotWiped refuses an unrelated log, unless that may continue the backup after a gap, or is known to be of the same store.
func (s *survey) checkNotWiped(ctx context.Context) error {
	cutByStore := s.admitted && s.cuts.Load() > 0
	knownByPlace := s.upgraded && !s.home.Inside // so it may be a new store in the same directory
	sameStore := s.state.author.Store == s.identity.ID && !knownByPlace
	outgrewBackup := sameStore && s.start > 0 // a store that has lost its log starts again at 0
	last := history.Newest(s.listing.Packs)
	bucketHasRecords := last.Time != 0
	if s.opts.NewHistory || cutByStore || outgrewBackup || !bucketHasRecords {
		return nil
	}
	if state := history.Newest(s.listing.States); state.To > 0 {
		last = state
	}
	if last.To <= s.start {
		if continues, err := s.continuesQueues(ctx); continues || s.admitted || err != nil {
			return err
		}
	}
	err := fmt.Errorf("%w, up to offset %d of %s. If the store has lost its files, move it aside and restore it (storectl restore). "+
		"Otherwise use another prefix, or keep both logs with --new-history (Options.NewHistory)", ErrOtherStore, last.To, history.TimeText(last.Time))
	if !s.unreadable {
		s.refusal = err
	}
	return err
}

// continuesQueues reports whether the store has the segment size of the last packs before its log, and has passed one of their
// messages in its queue. Times and addresses prove nothing, because a store may change those.
func (s *survey) continuesQueues(ctx context.Context) (bool, error) {
	next, err := s.source.Expired(ctx, math.MaxInt64)
	saved, failure := ends.Load(s.source.FS())
	if err = cmp.Or(err, failure); err != nil {
		return false, err
	}
	packs := slices.DeleteFunc(slices.Clone(s.listing.Packs), func(p history.Pack) bool { return p.From >= s.start })
	doubt := false
	for _, p := range slices.Backward(packs[max(0, len(packs)-maxFetched):]) {
		log, err := s.listing.Read(ctx, p)
		if _, lost := history.Lost(err); lost {
			continue
		} else if err != nil || s.listing.SegmentSize() != s.segmentSize {
			return false, err
		}
		for r := range history.Records(p, log) {
			topic := string(r.Topic)
			doubt = doubt || r.SysFlag.Queued()
			if r.SysFlag.Queued() && max(next.Next(topic, r.QueueID), saved.Next(topic, r.QueueID)) > r.QueueOffset {
				return true, nil
			}
		}
	}
	return !doubt, nil
}

// findTails goes to the end of the log if the tail packs of others reach it. A restart then uploads nothing until the log grows.
func (s *survey) findTails() error {
	reached := map[place]bool{s.base: true}
	for _, p := range s.listing.Packs {
		at := spanOf(p.Name)
		if p.Kind != pack.Tail || !reached[at.from] {
			continue
		}
		reached[at.to] = true
		if p.To == s.end && p.To-s.base.offset < s.opts.FullSize {
			p.From, p.Before = s.base.offset, s.base.sum
			equal, err := s.equals(p)
			if equal {
				s.advance(at.to)
			}
			if equal || err != nil {
				return err
			}
		}
	}
	return nil
}
