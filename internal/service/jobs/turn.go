package jobs

import (
	"cmp"
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/internal/service"
)

// turn is the service's lock. Its holder leaves waits for the disk to the time after it, so that the next holder can go on
// and share them.
type turn struct {
	held    service.Turn
	later   []func() error // guarded by held
	waiting sync.WaitGroup // counts the former holders that still run theirs; it grows only under held
}

// Do calls f with the turn held, unless ctx ends first. It then runs what f has passed to afterwards.
func (t *turn) Do(ctx context.Context, f func() error) error {
	var later []func() error
	err := t.held.Do(ctx, func() error {
		err := f()
		later, t.later = t.later, nil
		t.waiting.Add(len(later))
		return err
	})
	for _, wait := range later {
		err = cmp.Or(err, wait())
		t.waiting.Done()
	}
	return err
}

// always is Do for work that no context can end.
func (t *turn) always(f func()) error {
	return t.Do(context.Background(), func() error {
		f()
		return nil
	})
}

// afterwards leaves a wait to the end of Do. The caller holds the turn, and wait must not need it.
func (t *turn) afterwards(wait func() error) { t.later = append(t.later, wait) }

// awaitFormer waits until the former holders are done with the disk. The caller holds the turn.
func (t *turn) awaitFormer() { t.waiting.Wait() }

// afterwardsLogged is turn.afterwards for a wait whose failure is only logged.
func (s *shared) afterwardsLogged(wait func() error) {
	s.Turn.afterwards(func() error {
		s.Complain(wait())
		return nil
	})
}
