package claim

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/sys/presence"
)

// ErrLost means that the bucket no longer has the claim that the holder had seen or written.
var ErrLost = errors.New("the claim on the backup has changed")

// Options describe one run of an uploader.
type Options struct {
	Interval time.Duration
	Seat     string // the host and directory
	Place    string // may be empty
	Dir      string // may be empty
	Inside   bool   // the run holds the store's lock
	Group    string // the id of the broker group, or empty
}

// Holder watches, takes and renews the claim for one run. Its methods may be called from many goroutines.
type Holder struct {
	opts    Options
	every   time.Duration
	held    atomic.Bool
	doubted atomic.Bool // the next change of the bucket must read the claim first
	heir    atomic.Bool // the run may take over from an earlier one without waiting

	turn      service.Turn // guards the fields below
	series    series
	self      Claim
	unmark    func()
	renewed   time.Time // when the last successful write began
	confirmed time.Time
	seen      []byte // at the last look; nil if there was no claim
	sight     Sight
	since     time.Time // when seen was first read
	changed   bool      // since the run of seen was first met
}

// New returns a holder that does not have the claim yet. It makes no request.
func New(b bucket.Bucket, o Options) *Holder {
	h := &Holder{series: series{bucket: b}, opts: o, turn: service.NewTurn()}
	h.every = max(intervalsPerRenewal*min(o.Interval, maxRenewal/intervalsPerRenewal), minRenewal)
	seat := sha256.Sum256([]byte(o.Seat))
	const maxRun = 1 << 52 // every reader of JSON keeps it exactly
	h.self = Claim{
		Version: version, Seat: hex.EncodeToString(seat[:16]), Group: o.Group, Place: o.Place, Inside: o.Inside,
		Run: 1 + rand.Int64N(maxRun), TermMs: max(renewalsPerTerm*h.every, minTerm).Milliseconds(),
	}
	h.heir.Store(true)
	return h
}

// Held reports whether the claim was this run's when it was last read or written.
func (h *Holder) Held() bool { return h.held.Load() }

// Elected lets a member that leads again take the claim from the leader before it.
func (h *Holder) Elected() {
	h.held.Store(false)
	h.heir.Store(true)
}

// Resigned keeps a member that no longer leads from taking the claim of the next leader.
func (h *Holder) Resigned() { h.heir.Store(false) }

// Take writes this run's claim after the vacant one of the last look. If another store has come since, the error is [ErrLost].
func (h *Holder) Take(ctx context.Context) error {
	return h.turn.Do(ctx, func() error {
		before := h.sight
		if err := h.look(ctx); err != nil {
			return err
		}
		s := h.sight
		newcomer := s.Run != before.Run && !s.Ours
		if s.State != Vacant || newcomer {
			return ErrLost
		}
		takenForDead := !s.Free && s.Left > 0 && s.Run != h.self.Run
		if takenForDead && !h.isOfGroup(s.Claim) {
			h.self.Follows = s.Run
		}
		if h.unmark == nil {
			h.unmark = presence.Mark(h.opts.Dir, h.self.Run)
		}
		if err := h.write(ctx, h.self); err != nil {
			return err
		}
		h.heir.Store(false)
		h.held.Store(true)
		h.Doubt()
		return nil
	})
}

func (h *Holder) write(ctx context.Context, c Claim) error {
	began := time.Now()
	h.self.Renewal++
	c.Renewal = h.self.Renewal
	if err := h.series.add(ctx, c); err != nil {
		return fmt.Errorf("write the claim: %w", err)
	}
	h.renewed = began
	ctx, cancel := context.WithTimeout(ctx, c.Term()/renewalsPerTerm) // a deletion that hangs must not let the claim lapse
	defer cancel()
	h.series.tidy(ctx)
	return nil
}

// confirm reads the claim, and returns [ErrLost] unless it is still this run's. A damaged one is nobody else's either.
func (h *Holder) confirm(ctx context.Context) error {
	if !h.held.Load() {
		return ErrLost
	}
	asked := time.Now()
	if err := h.look(ctx); err != nil {
		return err
	}
	damaged := h.seen != nil && h.sight.Run == 0
	if h.sight.Run != h.self.Run && !damaged {
		h.held.Store(false)
		return ErrLost
	}
	h.confirmed = asked
	return nil
}

// Renew writes the claim again if that is due, and returns the time until the next renewal.
func (h *Holder) Renew(ctx context.Context) (next time.Duration, _ error) {
	next = h.every
	err := h.turn.Do(ctx, func() error {
		if left := h.every - time.Since(h.renewed); left > 0 && h.held.Load() {
			next = left
			return nil
		}
		if err := h.confirm(ctx); err != nil {
			return err
		}
		return h.write(ctx, h.self)
	})
	return next, err
}

// Free writes that the claim is free, if it is still this run's.
func (h *Holder) Free(ctx context.Context) error {
	err := h.turn.Do(ctx, func() error {
		if err := h.confirm(ctx); err != nil {
			return err
		}
		h.held.Store(false)
		c := h.self
		c.Free = true
		return h.write(ctx, c)
	})
	if errors.Is(err, ErrLost) {
		return nil
	}
	return err
}

// Dispute tells a twin that this run lives.
func (h *Holder) Dispute(ctx context.Context) error {
	return h.turn.Do(ctx, func() error {
		c := h.self
		c.Free, c.Disputed = true, true
		return h.write(ctx, c)
	})
}

// Close ends the run. It makes no request.
func (h *Holder) Close() {
	h.turn.Lock()
	defer h.turn.Unlock()
	h.held.Store(false)
	if h.unmark != nil {
		h.unmark()
		h.unmark = nil
	}
}
