// Package restore shows a point of a backup as a store directory, and makes a store of it.
//
// The log up to the point and the newest state that is not past it are a store after a crash, which recovery completes.
// Before the first state there is only a later one. The store is then restored up to that state, and cut like any other.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
)

// Point is described by backup.Point.
type Point struct {
	History      string
	Since, Until time.Time
	To           int64
}

func (p Point) check() error {
	switch {
	case p.To < 0:
		return fmt.Errorf("the offset of the end is %d, want a positive one", p.To)
	case p.To > 0 && !p.Until.IsZero():
		return errors.New("the end is given as a time and as an offset: choose one")
	case !p.Until.IsZero() && p.Since.After(p.Until):
		return errors.New("the start is later than the end: choose an earlier start")
	}
	return nil
}

func (p Point) untilMillis() int64 {
	if p.Until.IsZero() {
		return history.Latest
	}
	return p.Until.UnixMilli()
}

// plan says what makes up the store of a point.
type plan struct {
	Point
	h          *history.History
	until      int64        // ms
	run        history.Span // the packs without a gap around the point
	start, end int64        // of the restored log
	state      *saved.State // its LogEnd may be past end
	stateTime  int64        // ms; 0 if only the settings of a state are used
	warnings   []string
}

// errLacks marks the errors that the ranges of the history explain.
var errLacks = errors.New("the backup lacks")

func newPlan(ctx context.Context, h *history.History, at Point) (*plan, error) {
	p := &plan{Point: at, h: h, until: at.untilMillis()}
	for _, step := range []func(context.Context) error{p.findEnd, p.checkEnd, p.keepBatchWhole, p.findState, p.findStart, p.fitKept, p.checkLocked} {
		if err := step(ctx); err != nil {
			return nil, explain(ctx, h, err)
		}
	}
	if note := h.Alternatives(); note != "" && at.History == "" {
		p.warnf("%s", note)
	}
	if err := h.Doubt(); err != nil {
		p.warnf("%v", err)
	}
	return p, nil
}

// explain adds what can be restored to an error about a missing part.
func explain(ctx context.Context, h *history.History, err error) error {
	name, lost := history.Lost(err)
	if errors.Is(err, bucket.ErrFrozen) {
		err, lost = fmt.Errorf("%w; backup list names all such objects", err), true // what works without it is the same
	}
	switch {
	case lost && !name.IsPack():
		return fmt.Errorf("%w; to use an earlier state, restore with --until %s", err, history.TimeText(name.Time-1))
	case !lost && !errors.Is(err, errLacks):
		return err
	case !lost && len(h.Locked) > 0 && !errors.Is(err, pack.ErrKey):
		err = fmt.Errorf("with these keys, %w; %w", err, history.KeyError(h.Locked))
	}
	ranges, failure := h.Without(name).Ranges(ctx)
	if len(ranges) == 0 {
		return errors.Join(err, failure)
	}
	var texts []string
	for _, r := range ranges {
		texts = append(texts, r.String())
	}
	return fmt.Errorf("%w; a restore can end (--until or --to) in %s", err, strings.Join(texts, ", or in "))
}

func (p *plan) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// findEnd ends the log before the first record that is later than the point, or reaches past it.
func (p *plan) findEnd(ctx context.Context) error {
	if p.To == 0 {
		return p.findEndByTime(ctx)
	}
	last, ok := p.h.PackAt(p.To - 1)
	if !ok {
		return fmt.Errorf("%w the log before offset %d", errLacks, p.To)
	}
	log, err := p.h.Read(ctx, last)
	if err != nil {
		return err
	}
	p.end = p.To
	if p.To < last.To {
		p.end = last.From
		for r := range history.Records(last, log[:p.To-last.From]) {
			if end := r.PhysicalOffset + int64(r.Size); end <= p.To {
				p.end = end
			}
		}
	}
	return nil
}

func (p *plan) findEndByTime(ctx context.Context) (err error) {
	if p.end, err = p.h.EndAt(ctx, p.until); err != nil {
		return err
	}
	early := false
	for _, pack := range p.h.Between(p.end, math.MaxInt64) {
		early = pack.From >= p.end && pack.Oldest <= p.until
		if pack.From < p.end {
			var log []byte
			log, err = p.h.Read(ctx, pack)
			for r := range history.Records(pack, log) {
				if r.PhysicalOffset > p.end && r.StoreTimestamp <= p.until {
					early = true
				}
			}
		}
		if early {
			p.warnf("the store's clock went back: records with earlier times follow offset %d, and are left out; --to can include them", p.end)
			break
		}
	}
	return err
}

// keepBatchWhole moves an end inside an atomic batch to its head. A full pack too may end there.
func (p *plan) keepBatchWhole(ctx context.Context) error {
	var later, storeTime int64 // the bytes of the records in the packs so far, and the time of the last
	for _, pack := range slices.Backward(p.h.Between(p.run.From, p.end)) {
		if pack.Time < storeTime {
			break
		}
		log, err := p.h.Read(ctx, pack)
		if err != nil {
			return err
		}
		var batch batchlog.Span
		var bytes, last int64
		for r := range history.Records(pack, log[:min(int64(len(log)), p.end-pack.From)]) {
			bytes, last = bytes+int64(r.Size), r.StoreTimestamp
			if !batch.Add(r) {
				batch, _ = batchlog.Begin(r)
			}
		}
		storeTime = cmp.Or(storeTime, last)
		if batch.State == batchlog.Unfinished && batch.StoreTime == storeTime && batch.Missing > later {
			return p.endBefore(ctx, batch.Start)
		}
		later += bytes
		if batch.State != batchlog.None || pack.Oldest < storeTime {
			return nil
		}
	}
	return nil
}

// endBefore moves the end to the head of a batch, unless the store has deleted that head by then. The batch is then not
// unfinished: repairs have broken it, and the bucket has the head from before them.
func (p *plan) endBefore(ctx context.Context, head int64) error {
	var after []history.Object
	for _, o := range slices.Backward(p.h.StatesIn(p.run)) {
		if head < o.To && o.To <= p.end && o.Time <= p.until {
			after = append(after, o)
		}
	}
	_, s, err := firstState(ctx, p.h, after, p.h.Wrote)
	if s == nil || s.LogStart <= head {
		p.end = head
	}
	return err
}

// checkEnd refuses a point in a gap, and finds its run.
func (p *plan) checkEnd(ctx context.Context) error {
	gaps := p.h.Gaps()
	if whole := history.SpanOf(p.h.Packs); p.To == 0 && p.end == whole.To && p.until > whole.Time {
		if gap, lost, err := p.h.LostEnd(ctx); err != nil {
			return err
		} else if lost && p.until > gap.Oldest {
			return fmt.Errorf("%w its last packs, with %v", errLacks, gap)
		}
	}
	for _, gap := range gaps {
		if gap.To == p.end && p.until <= gap.Oldest {
			p.end = gap.From
		} else if gap.To == p.end && gap.From < gap.To {
			return fmt.Errorf("%w %v", errLacks, gap)
		}
	}
	for _, run := range p.h.Runs() {
		if p.run = history.SpanOf(run); p.run.From < p.end && p.end <= p.run.To {
			return nil
		}
	}
	if len(p.h.Packs) == 0 {
		return nil
	}
	return fmt.Errorf("%w a record that is early enough", errLacks)
}

// findState takes the newest state that is not past the point, or else the first later one.
func (p *plan) findState(ctx context.Context) error {
	var earlier, later []history.Object
	for _, o := range p.h.StatesIn(p.run) {
		if o.To <= p.end && o.Time <= p.until {
			earlier = append(earlier, o)
		} else {
			later = append(later, o)
		}
	}
	slices.Reverse(earlier)
	o, s, err := firstState(ctx, p.h, slices.Concat(earlier, later), p.h.Wrote)
	switch {
	case err != nil:
		return err
	case s != nil && (s.LogStart < p.end || p.end == 0):
		p.state, p.stateTime = s, o.Time
		if o.To > p.end || o.Time > p.until {
			p.warnf("the first state is of %s, so settings and consumer offsets come from then; "+
				"a topic or group that was deleted before that needs them again", history.TimeText(o.Time))
		}
		return nil
	case p.Since.IsZero():
		return fmt.Errorf("%w a state for offset %d", errLacks, p.end)
	}
	p.warnf("the backup has no state for this point: the store lacks consumer offsets, and all that had left its log")
	p.state, err = settingsOnly(ctx, p.h)
	return err
}

// firstState fetches the first of some states that belongs to the history, or returns nil.
func firstState(ctx context.Context, h *history.History, states []history.Object,
	belongs func(context.Context, history.Object) (bool, error),
) (history.Object, *saved.State, error) {
	for _, o := range states {
		if ok, err := belongs(ctx, o); err != nil {
			return o, nil, err
		} else if ok {
			s, err := h.State(ctx, o)
			return o, s, err
		}
	}
	return history.Object{}, nil, nil
}

// settingsOnly returns a state for a log without one. It takes the dialect, the sizes and the topics from any other.
func settingsOnly(ctx context.Context, h *history.History) (*saved.State, error) {
	if h.SegmentSize() == 0 && len(h.Packs) > 0 {
		if _, err := h.Read(ctx, h.Packs[len(h.Packs)-1]); err != nil {
			return nil, err
		}
	}
	bare := &saved.State{SegmentSize: h.SegmentSize()}
	if len(h.States) == 0 {
		return bare, nil
	}
	s, err := h.State(ctx, h.States[len(h.States)-1])
	if err == nil && s.SegmentSize == bare.SegmentSize {
		bare.Files = slices.DeleteFunc(s.Files, func(f saved.File) bool {
			return !slices.Contains([]string{layout.Marker, layout.Topics, layout.Groups, layout.AccessRules}, f.Name)
		})
	}
	return bare, err
}

// checkLocked refuses a moment that objects without a key show to be later than the plan. Their names do not show the times of
// single records, so a locked pack that reaches across the moment gives only a warning.
func (p *plan) checkLocked(context.Context) error {
	var needed, doubtful []history.Object
	for _, o := range p.h.Locked {
		isOther := p.History != "" && o.To < p.state.LogEnd
		if o.Time <= p.stateTime || isOther {
			continue
		}
		hasMore := o.IsPack() && o.To > p.end && p.To == 0
		isInTime := o.Time <= p.until
		switch {
		case o.Kind == pack.State && p.To > 0 && o.To <= p.end:
			doubtful = append(doubtful, o)
		case o.Kind == pack.State && p.To == 0 && isInTime, hasMore && isInTime:
			needed = append(needed, o)
		case hasMore && o.Oldest <= p.until && o.From >= p.end:
			needed = append(needed, o)
		case hasMore && o.Oldest <= p.until && p.end == p.run.To:
			doubtful = append(doubtful, o)
		}
	}
	if len(needed) > 0 {
		return fmt.Errorf("with these keys, %w this moment: %w", errLacks, history.KeyError(needed))
	}
	if len(doubtful) > 0 {
		p.warnf("the store may lack what happened after %s: %v", history.TimeText(p.stateTime), history.KeyError(doubtful))
	}
	return nil
}

// findStart starts the log where the store's log then started, or with the segment of Since.
func (p *plan) findStart(context.Context) error {
	p.start = p.state.LogStart
	if !p.Since.IsZero() && p.end > 0 {
		since, packs := p.Since.UnixMilli(), p.h.Between(0, p.end)
		if since >= p.run.Oldest {
			packs = p.h.Between(p.run.From, p.end)
		}
		for len(packs) > 1 && packs[0].Time < since {
			packs = packs[1:]
		}
		if p.start = packs[0].From; p.start >= p.run.From {
			p.start = max(p.run.From, p.start-p.start%p.state.SegmentSize)
		}
	}
	if p.start < p.run.From {
		for _, gap := range p.h.Gaps() {
			if gap.To == p.run.From {
				return fmt.Errorf("%w %v", errLacks, gap)
			}
		}
		return fmt.Errorf("%w its first packs, with offsets %d to %d (before %s)", errLacks, p.start, p.run.From, history.TimeText(p.run.Oldest))
	}
	if p.start > p.state.LogStart && p.stateTime > 0 {
		p.warnf("offsets %d to %d of the store's log are left out, with the messages, timers, transactions and values there", p.state.LogStart, p.start)
	}
	return nil
}
