package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// State fetches a state.
func (l *Listing) State(ctx context.Context, o Object) (*saved.State, error) {
	plain, err := l.open(ctx, o)
	if err != nil {
		return nil, err
	}
	s, err := saved.Decode(plain)
	if err == nil && s.LogEnd != o.To {
		err = &mappedfile.CorruptError{File: o.String(), Err: fmt.Errorf("it ends the log at %d, unlike its name", s.LogEnd)}
	}
	if err != nil {
		return nil, l.failed(o, err)
	}
	return s, nil
}

// Fetch returns the function with which the files of a state read their objects.
func (l *Listing) Fetch(ctx context.Context) saved.Fetch {
	return func(object string) ([]byte, error) {
		o, err := l.File(object)
		if err != nil {
			return nil, err
		}
		return l.open(ctx, o)
	}
}

// File returns the object that a state names.
func (l *Listing) File(object string) (Object, error) {
	name, err := l.Keys.ParseName(object)
	o := Object{Name: name} // a listing may lack a file that was stored during it
	if i, found := slices.BinarySearchFunc(l.Files, o, byEnd); found {
		o.Size = l.Files[i].Size
	}
	return o, err
}

func (l *Listing) open(ctx context.Context, o Object) ([]byte, error) {
	b, err := l.fetch(ctx, o)
	if err == nil {
		b, err = l.Keys.Open(o.Name, b)
	}
	if err != nil {
		return nil, l.failed(o, err)
	}
	return b, nil
}

// StatesIn returns the states of all histories that end in a range of the log, or at its start.
func (l *Listing) StatesIn(s Span) []Object { return endingIn(l.States, s.From-1, s.To) }

// ownStates returns the history's states in a range.
func (h *History) ownStates(ctx context.Context, s Span, holds holdTest) (own []Object, err error) {
	if err := h.learnSums(ctx, h.packsAround(slices.DeleteFunc(slices.Clone(h.StatesIn(s)), h.ownsByName))); err != nil {
		return nil, err
	}
	for _, o := range h.StatesIn(s) {
		owns := h.ownsByName(o)
		if !owns {
			owns, err = holds(h, ctx, o)
		}
		if err != nil {
			return nil, err
		} else if owns {
			own = append(own, o)
		}
	}
	return own, nil
}

// LostEnd returns the range after the last pack that a state shows to have been uploaded.
func (h *History) LostEnd(ctx context.Context) (_ Span, lost bool, _ error) {
	s, newest := SpanOf(h.Packs), newestTime(h.States)
	for _, o := range slices.Backward(h.States[firstAfter(h.States, s.To):]) {
		if o.Time < h.quietUntil(s) && o.Time < newest { // the history went on without it
			continue
		}
		if held, err := seemsHeld(ctx, h.others, o); !held {
			return Span{s.To, o.To, h.quietUntil(s), o.Time}, err == nil, err
		}
	}
	return Span{}, false, nil
}

// Range is a part of a history in which a restore can end.
type Range struct {
	Span
	// Partial means that the bucket lacks a state, or older messages that the store had then.
	Partial bool
}

func (r Range) String() string {
	if r.Partial {
		return r.Span.String() + " with --since " + TimeText(r.Oldest)
	}
	return r.Span.String()
}

// Ranges returns where a restore can end. It fetches a few states.
func (h *History) Ranges(ctx context.Context) (ranges []Range, _ error) {
	for _, run := range h.Runs() {
		s := SpanOf(run)
		whole, ok, err := h.wholePart(ctx, s)
		switch {
		case err != nil:
			return nil, err
		case !ok:
			ranges = append(ranges, Range{s, true})
		case whole.From > s.From:
			ranges = append(ranges, Range{Span{s.From, whole.From, s.Oldest, whole.Oldest}, true}, Range{Span: whole})
		default:
			ranges = append(ranges, Range{Span: whole})
		}
	}
	return ranges, nil
}

// wholePart returns the part of a run whose states need no older packs.
func (h *History) wholePart(ctx context.Context, run Span) (whole Span, ok bool, _ error) {
	states, err := h.ownStates(ctx, run, (*History).seemsToHold)
	for low, high, i := 0, len(states), 0; low < high; i = (low + high) / 2 { // the first state usually decides
		s, err := h.State(ctx, states[i])
		frozen := errors.Is(err, bucket.ErrFrozen)
		if frozen && run.From == h.Packs[0].From { // nothing shows that it needs more
			s, err = &saved.State{LogStart: run.From}, nil
		}
		if _, lost := Lost(err); err != nil && !lost && !frozen {
			return Span{}, false, err
		} else if err != nil || s.LogStart < run.From {
			low = i + 1
			continue
		}
		high, ok = i, true
		whole = Span{states[i].To, run.To, states[i].Time, h.quietUntil(run)}
		if p, found := h.PackAt(s.LogStart); i == 0 && found { // a cut leads back from the first state
			whole.From, whole.Oldest = p.From, p.Oldest
		}
	}
	return whole, ok, err
}

// Without returns the history as if the bucket lacked an object.
func (h *History) Without(name pack.Name) *History {
	rest := *h
	rest.Packs, rest.Fetched = slices.DeleteFunc(slices.Clone(h.Packs), func(p Pack) bool { return p.Name == name }), nil
	return &rest
}
