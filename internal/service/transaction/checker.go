package transaction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// ErrNoProducer is what CheckOptions.Check returns when nobody can be asked now.
var ErrNoProducer = errors.New("no producer of the group can be asked")

// CheckOptions configure the rounds.
type CheckOptions struct {
	Check          func(ctx context.Context, r CheckRequest) error // nil turns the rounds off
	Every, MinAge  time.Duration
	Limits         Limits
	InFlight       int
	Enabled, Slave func() bool
	CanAsk         func(group string) bool
	Logger         *slog.Logger
}

// CheckRequest is a question about one open transaction.
type CheckRequest struct {
	Group          string
	GroupHash      int32
	Number         int64
	PhysicalOffset int64
	Size           int32
	Record         *commitlog.Record
}

// CheckRun describes one round.
type CheckRun struct {
	File     string
	Began    int64
	Open     int64
	Walked   int64
	Total    int64
	Asked    int64
	Young    bool
	Limited  bool
	Orphans  int64
	NoAnswer int64
	Failed   int64
	GaveUp   int64
	Deferred int64
	Err      error
}

// CheckStats holds the sums over all rounds, and the newest round of each schedule.
type CheckStats struct {
	Rounds, Skipped, Asked, Orphans, NoAnswer, Failed, GaveUp, Deferred, Limited int64

	Last []CheckRun
}

// Rounds is an engine's part of the work.
type Rounds interface {
	// RunDue runs the due rounds and returns the time of the next round.
	RunDue(ctx context.Context, now time.Time) time.Time
	// Wake signals that a new schedule may be needed. It may return nil.
	Wake() <-chan struct{}
}

const (
	defaultInFlight = 1000
	maxGroups       = 4096 // entries in the caches of group names and logged failures
)

// Checker runs rounds in one goroutine. Only Stats may be called from others.
type Checker struct {
	CheckOptions

	mu    sync.Mutex // guards stats
	stats CheckStats

	// Reusing these keeps a question free of allocations.
	groups   map[string]string
	question question
	logged   map[string]struct{} // keys of the failures already logged
}

// NewChecker returns a checker. o.Every and o.Logger must be set.
func NewChecker(o CheckOptions) *Checker {
	o.InFlight = cmp.Or(o.InFlight, defaultInFlight)
	return &Checker{CheckOptions: o, groups: make(map[string]string), logged: make(map[string]struct{})}
}

// Stats returns the sums so far, together with the engine's newest rounds.
func (c *Checker) Stats(last ...CheckRun) CheckStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.Last = last
	return stats
}

// errCheckerPanic wraps a panic of Check.
var errCheckerPanic = errors.New("the checker panicked")

// Lead runs rounds until ctx ends.
func (c *Checker) Lead(ctx context.Context, rounds Rounds) {
	if c.Check == nil {
		return
	}
	defer c.question.end()
	for ctx.Err() == nil {
		next := rounds.RunDue(ctx, time.Now())
		c.question.end()
		wait.Until(ctx, rounds.Wake(), max(time.Millisecond, time.Until(next)))
	}
}

// NextRound returns the time of the next round, skipping rounds missed during a slow round.
func (c *Checker) NextRound(due time.Time) time.Time {
	late := max(0, time.Since(due))
	return due.Add((late/c.Every + 1) * c.Every)
}

// SkipRound reports whether checks are turned off at present, and counts the skipped round.
func (c *Checker) SkipRound() bool {
	skip := c.Slave != nil && c.Slave()
	if !skip && c.Enabled != nil {
		skip = !c.Enabled()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if skip {
		c.stats.Skipped++
	}
	return skip
}

// Count adds a round to the statistics and logs it.
func (c *Checker) Count(r *CheckRun) {
	c.mu.Lock()
	s := &c.stats
	s.Rounds++
	s.Asked += r.Asked
	s.Orphans += r.Orphans
	s.NoAnswer += r.NoAnswer
	s.Failed += r.Failed
	s.GaveUp += r.GaveUp
	s.Deferred += r.Deferred
	if r.Limited {
		s.Limited++
	}
	c.mu.Unlock()
	if r.Err == nil {
		delete(c.logged, r.File)
	} else {
		c.WarnOnce(r.File, "transaction checks ended early; will retry", "file", r.File, "err", r.Err)
	}
	if r.Open > 0 {
		c.Logger.Info("transactions checked", "file", r.File, "open", r.Open, "walked", r.Walked, "total", r.Total, "asked", r.Asked,
			"orphans", r.Orphans, "noProducer", r.NoAnswer, "failed", r.Failed, "gaveUp", r.GaveUp)
	}
}

// Ask passes one question to Check and reports whether it was sent. Only a sent question counts as a check.
func (c *Checker) Ask(ctx context.Context, r *CheckRun, req CheckRequest) (sent bool) {
	err := ErrNoProducer
	if req.Group != "" {
		err = c.callChecker(ctx, req)
	}
	switch {
	case err == nil:
		r.Asked++
		delete(c.logged, req.Group)
	case errors.Is(err, ErrNoProducer):
		r.NoAnswer++
	default:
		r.Failed++
		c.WarnOnce(req.Group, "producers cannot be asked; will retry", "group", req.Group, "number", req.Number, "offset", req.PhysicalOffset, "err", err)
	}
	return err == nil
}

// WarnOnce logs a failure once per key.
func (c *Checker) WarnOnce(key, text string, args ...any) {
	if _, ok := c.logged[key]; ok {
		return
	}
	if len(c.logged) >= maxGroups {
		clear(c.logged)
	}
	c.logged[key] = struct{}{}
	c.Logger.Warn(text, args...)
}

// callChecker turns a panic of Check into an error, so that the round continues.
func (c *Checker) callChecker(ctx context.Context, req CheckRequest) (err error) {
	defer func() {
		c.question.timer.Stop()
		if v := recover(); v != nil {
			c.Logger.Error("checker panic", "number", req.Number, "offset", req.PhysicalOffset, "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: %v", errCheckerPanic, v)
		}
	}()
	return c.Check(c.question.restart(ctx), req)
}

// Group returns a producer group's name as a cached string.
func (c *Checker) Group(name []byte) string {
	if known, ok := c.groups[string(name)]; ok {
		return known
	}
	if len(c.groups) >= maxGroups {
		clear(c.groups)
	}
	text := string(name)
	c.groups[text] = text
	return text
}

// Spent returns how many questions count against InFlight.
func (r *CheckRun) Spent() int { return int(r.Asked + r.NoAnswer + r.Failed + r.Orphans + r.Deferred) }
