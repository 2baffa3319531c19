package history

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/saved"
)

const (
	// maxWriters limits the writers that are looked for in one history.
	maxWriters = 4
	// maxSkipped limits the unreadable states that a search for writers passes over.
	maxSkipped = 8
)

// Writer is a store that has uploaded a series of a history's states.
type Writer struct {
	saved.Author       // as in its last state; zero for states that name none
	Since, Until int64 // the times of its first and its last state, in ms
}

// String returns the place and the start of the identity. The uploads of v0.4.0 have neither.
func (w Writer) String() string {
	if w.Store == "" {
		return "unknown"
	}
	return w.Author.String()
}

// Writers returns the last writers of a history, the newest first. It fetches two states, and bisects only if their stores differ.
// So it may miss a store that has written between two states of one other store.
func (h *History) Writers(ctx context.Context) ([]Writer, error) {
	return h.lastWriters(ctx, maxWriters)
}

func (h *History) lastWriters(ctx context.Context, limit int) (writers []Writer, _ error) {
	states, err := h.ownStates(ctx, SpanOf(h.Packs), (*History).seemsToHold)
	if err != nil {
		return nil, err
	}
	authors := map[Object]saved.Author{}
	authorOf := func(o Object) (saved.Author, error) {
		if _, known := authors[o]; !known {
			s, err := h.State(ctx, o)
			if err != nil {
				return saved.Author{}, err
			}
			authors[o], _ = s.Author()
		}
		return authors[o], nil
	}
	states = slices.DeleteFunc(states, func(o Object) bool { return h.archived[o.String()] })
	for skipped := 0; len(states) > 0 && len(writers) < limit && skipped < maxSkipped; {
		author, first, err := lastSeries(states, authorOf)
		switch {
		case Unreadable(err):
			states, skipped = slices.Delete(states, first, first+1), skipped+1
		case err != nil:
			return nil, err
		default:
			writers = append(writers, Writer{author, states[first].Time, states[len(states)-1].Time})
			states = states[:first]
		}
	}
	return writers, nil
}

// lastSeries returns the author of the last state, and the index from which the states are of that store. With an error it returns
// the index of the state that has failed.
func lastSeries(states []Object, authorOf func(Object) (saved.Author, error)) (last saved.Author, first int, err error) {
	high := len(states) - 1
	if last, err = authorOf(states[high]); err != nil {
		return last, high, err
	}
	for low, i := 0, 0; low < high; i = (low + high) / 2 { // the first state usually decides
		switch author, err := authorOf(states[i]); {
		case err != nil:
			return last, i, err
		case author.Store == last.Store:
			high = i
		default:
			low = i + 1
		}
	}
	return last, high, nil
}
