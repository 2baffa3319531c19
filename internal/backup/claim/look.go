package claim

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/presence"
)

// State says what a claim means for the uploader that has read it.
type State int

// The states of a claim.
const (
	Vacant  State = iota // it is missing, free, lapsed, this run's own, or that of an earlier run of this store
	Watched              // it has not changed yet, and its term is not over
	Live                 // it has changed within its term
)

// Sight is the result of one look at the claim.
type Sight struct {
	Claim // zero if there is none
	State State
	Left  time.Duration // of its term
	// Ours means that it names this store in this seat, or this group. Moved means that it names this store elsewhere.
	Ours, Moved bool
	// Renewed means that the same run has written it since the last look, if only to free it.
	Renewed bool
	// Twin means that another run has taken this one for dead, or the other way round.
	Twin bool
}

// Look reads the claim on behalf of the store with an identity.
func (h *Holder) Look(ctx context.Context, store string) (sight Sight, _ error) {
	err := h.turn.Do(ctx, func() error {
		h.self.Store = store
		err := h.look(ctx)
		sight = h.sight
		return err
	})
	return sight, err
}

func (h *Holder) look(ctx context.Context) error {
	asked := time.Now()
	content, err := h.series.read(ctx)
	if err != nil {
		return fmt.Errorf("read the claim: %w", err)
	}
	c, err := Decode(content)
	if err != nil {
		return err
	}
	s := Sight{Claim: c}
	if h.since.IsZero() || !bytes.Equal(content, h.seen) {
		s.Renewed = c.Run != 0 && c.Run == h.sight.Run && c.Run != h.self.Run
		h.seen, h.since, h.changed = content, time.Now(), s.Renewed
	}
	s.Left = c.Term() - asked.Sub(h.since)
	sameStore := c.Store == h.self.Store
	inSameSeat := sameStore && c.Seat == h.self.Seat
	s.Ours = inSameSeat || h.isOfGroup(c)
	s.Moved = sameStore && !s.Ours
	disputed := c.Disputed || c.Follows == h.self.Run
	s.Twin = sameStore && disputed
	switch {
	case content == nil, c.Free, c.Run == h.self.Run, s.Left <= 0, h.inherits(s):
		s.State = Vacant
	case h.changed:
		s.State = Live
	default:
		s.State = Watched
	}
	h.sight = s
	return nil
}

func (h *Holder) isOfGroup(c Claim) bool { return c.Group != "" && c.Group == h.self.Group }

// inherits reports whether a claim is that of an earlier run of this store, which has ended.
func (h *Holder) inherits(s Sight) bool {
	if !s.Ours || !h.heir.Load() {
		return false
	}
	lockProvesIt := h.opts.Inside && s.Inside
	return h.isOfGroup(s.Claim) || lockProvesIt || presence.Gone(h.opts.Dir, s.Run)
}
