package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
)

// ErrNoProducer is what a [Checker] returns when no producer of the group can be asked now.
var ErrNoProducer = errors.New("no producer of the group can be asked")

// errCheckerPanic wraps a panic of the Checker.
var errCheckerPanic = errors.New("the checker panicked")

// Checker asks producers for the outcome of their open transactions.
type Checker interface {
	// Check sends one question without waiting for the answer. Pass the answer to [Store.EndTransaction] with the
	// request's offset and number, at any time, even from inside Check.
	//
	// One goroutine makes all calls, so a slow call delays other questions and [Store.Close]. ctx ends after 3 s or when
	// the store closes. Return [ErrNoProducer] if no producer is connected. After an error or a panic, a later round
	// asks again.
	Check(ctx context.Context, r CheckRequest) error
}

// CheckRequest is a question about one open transaction.
type CheckRequest struct {
	Group          string // producer group of the message
	GroupHash      int32  // Java String.hashCode of the group, as stored in the state table
	Number         int64  // in the state table, or queue offset in the half topic. Wire: tranStateTableOffset
	PhysicalOffset int64  // of the prepared or half message. Wire: commitLogOffset
	Size           int32  // bytes of its record in the log
	// Record is the message with its real topic and queue, valid until Check returns. With the state table, its
	// AppendTo reproduces the stored bytes.
	Record *commitlog.Record
}

// Checks configure the check-back service, which asks producers about their open transactions in rounds.
// The zero value turns it off.
type Checks struct {
	// Checker sends the questions. Nil turns the service off.
	Checker Checker
	// Every is the interval between rounds. The first round comes one interval after Open, or after the first transaction
	// in a new state table file. Default 60 s, or 30 s for 5.3. Java: checkTransactionMessageTimerInterval,
	// transactionCheckInterval.
	Every time.Duration
	// MinAge is the age at which a transaction is first checked. Default 60 s for the state table and 6 s for the half
	// topic, where CHECK_IMMUNITY_TIME_IN_SECONDS overrides it. Java: checkTransactionMessageAtleastInterval,
	// transactionTimeOut.
	MinAge time.Duration
	// Max limits the checks of one transaction; negative means no limit. The half topic defaults to 15 and then moves the
	// message to TRANS_CHECK_MAX_TIME_TOPIC. The state table has no limit by default; it counts only since Open and
	// leaves the transaction open. Java: transactionCheckMax.
	Max int
	// MaxAge also moves a half message whose born time is this long ago. Default 72 h. Java: fileReservedTime.
	MaxAge time.Duration
	// InFlight limits the questions of one round, per state table file. The next round continues where it stopped.
	// Default 1000.
	InFlight int
	// Enabled and Slave are called before each round. The round is skipped if Enabled returns false or Slave returns
	// true. Either may be nil. Java: checkTransactionMessageEnable, brokerRole.
	Enabled, Slave func() bool
	// CanAsk reports whether a producer of the group is connected. Rounds skip the half messages of other groups.
	// One goroutine calls it often, and it must not block. If it is nil, only ErrNoProducer shows an absent group.
	CanAsk func(group string) bool
}

// CheckRun describes one round.
type CheckRun struct {
	File     string // state table file, or the name of the half topic
	Began    int64  // ms, by the store's clock
	Open     int64  // open transactions visited
	Walked   int64  // records passed, including finished transactions
	Total    int64  // records in the file, or half messages after the stored progress
	Asked    int64  // questions sent
	Young    bool   // the round stopped at a transaction younger than MinAge
	Limited  bool   // the round stopped at InFlight, or after 60 s
	Orphans  int64  // open transactions whose message is deleted or damaged
	NoAnswer int64  // questions without a producer to ask
	Failed   int64  // questions that failed for another reason
	GaveUp   int64  // transactions that reached Max or MaxAge
	Deferred int64  // half messages stored again because their immunity time has not passed
	Err      error  // why the round ended early, or nil
}

// CheckStats counts what the check-back service did since the store was opened.
type CheckStats struct {
	Rounds  int64 // rounds that ran
	Skipped int64 // rounds skipped because of Enabled or Slave
	// The sums over all rounds.
	Asked, Orphans, NoAnswer, Failed, GaveUp, Deferred, Limited int64
	// Files is how many state table files have a schedule; 1 for the half topic.
	Files int
	// Last has the newest round of each state table file that has a schedule, or of the half topic.
	Last []CheckRun
}

const (
	defaultStateAge   = time.Minute
	defaultHalfAge    = 6 * time.Second
	defaultHalfChecks = 15
	defaultHalfMaxAge = 72 * time.Hour
	defaultInFlight   = 1000
	checkTimeout      = 3 * time.Second // per question
	maxGroups         = 4096            // entries in the caches of group names and logged failures
	maxRoundTime      = time.Minute
)

// rounds is an engine's part of the check-back service.
type rounds interface {
	// runDue runs the due rounds and returns the time of the next round.
	runDue(ctx context.Context, now time.Time) time.Time
	// wake signals that a new schedule may be needed. It may return nil.
	wake() <-chan struct{}
	// last returns the newest round of each schedule. The caller holds checkService.mu.
	last() []CheckRun
}

// checkService runs the rounds of transaction checks in one goroutine.
type checkService struct {
	store *Store
	opts  Checks

	runs  rounds
	mu    sync.Mutex // guards stats, and what runs.last reads
	stats CheckStats

	// Only the goroutine uses these. Reusing them keeps a question free of allocations.
	record   commitlog.Record
	groups   map[string]string
	question question
	logged   map[string]struct{} // keys of the failures already logged
}

func newCheckService(s *Store) *checkService {
	c := &checkService{store: s, opts: s.opts.Checks, groups: make(map[string]string), logged: make(map[string]struct{})}
	if c.opts.InFlight == 0 {
		c.opts.InFlight = defaultInFlight
	}
	c.runs = s.engine.rounds(c)
	return c
}

// run runs rounds until ctx ends.
func (c *checkService) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer c.question.end()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-c.runs.wake():
		}
		next := c.runs.runDue(ctx, time.Now())
		c.question.end()
		timer.Reset(max(time.Millisecond, time.Until(next)))
	}
}

// nextRound returns the time of the next round, skipping rounds missed during a slow round.
func (c *checkService) nextRound(due time.Time) time.Time {
	late := max(0, time.Since(due))
	return due.Add((late/c.opts.Every + 1) * c.opts.Every)
}

// skipRound reports whether checks are turned off at present, and counts the skipped round.
func (c *checkService) skipRound() bool {
	skip := !c.store.path.leads() || c.opts.Slave != nil && c.opts.Slave() || c.opts.Enabled != nil && !c.opts.Enabled()
	c.mu.Lock()
	defer c.mu.Unlock()
	if skip {
		c.stats.Skipped++
	}
	return skip
}

// count adds a round to the statistics and logs it.
func (c *checkService) count(r *CheckRun) {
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
	log := c.store.opts.Logger
	if r.Err == nil {
		delete(c.logged, r.File)
	} else {
		c.warnOnce(r.File, "transaction checks ended early; will retry", "file", r.File, "err", r.Err)
	}
	if r.Open > 0 {
		log.Info("transactions checked", "file", r.File, "open", r.Open, "walked", r.Walked, "total", r.Total, "asked", r.Asked,
			"orphans", r.Orphans, "noProducer", r.NoAnswer, "failed", r.Failed, "gaveUp", r.GaveUp)
	}
}

// ask passes one question to the Checker and reports whether it was sent. Only a sent question counts as a check.
func (c *checkService) ask(ctx context.Context, r *CheckRun, req CheckRequest) (sent bool) {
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
		c.warnOnce(req.Group, "producers cannot be asked; will retry", "group", req.Group, "number", req.Number, "offset", req.PhysicalOffset, "err", err)
	}
	return err == nil
}

// warnOnce logs a failure once per key.
func (c *checkService) warnOnce(key, text string, args ...any) {
	if _, ok := c.logged[key]; ok {
		return
	}
	if len(c.logged) >= maxGroups {
		clear(c.logged)
	}
	c.logged[key] = struct{}{}
	c.store.opts.Logger.Warn(text, args...)
}

// callChecker turns a panic of the Checker into an error, so that the round continues.
func (c *checkService) callChecker(ctx context.Context, req CheckRequest) (err error) {
	defer func() {
		c.question.timer.Stop()
		if v := recover(); v != nil {
			c.store.opts.Logger.Error("checker panic", "number", req.Number, "offset", req.PhysicalOffset, "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: %v", errCheckerPanic, v)
		}
	}()
	return c.opts.Checker.Check(c.question.restart(ctx), req)
}

// question is a reusable context that gives each question its own deadline. context.WithTimeout would allocate each time.
type question struct {
	context.Context
	until  time.Time
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (q *question) restart(ctx context.Context) context.Context {
	if q.Context == nil || q.Context.Err() != nil {
		q.end()
		q.Context, q.cancel = context.WithCancelCause(ctx)
		cancel := q.cancel
		q.timer = time.AfterFunc(checkTimeout, func() { cancel(context.DeadlineExceeded) })
	} else {
		q.timer.Reset(checkTimeout)
	}
	q.until = time.Now().Add(checkTimeout)
	return q
}

func (q *question) Deadline() (time.Time, bool) { return q.until, true }

func (q *question) Err() error {
	if err := q.Context.Err(); err == nil || !errors.Is(context.Cause(q.Context), context.DeadlineExceeded) {
		return err
	}
	return context.DeadlineExceeded
}

// end releases the timer and the context.
func (q *question) end() {
	if q.cancel != nil {
		q.timer.Stop()
		q.cancel(context.Canceled)
	}
	*q = question{}
}

// group returns a producer group's name as a cached string.
func (c *checkService) group(name []byte) string {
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

// asked returns how many questions count against InFlight.
func (r *CheckRun) asked() int { return int(r.Asked + r.NoAnswer + r.Failed + r.Orphans + r.Deferred) }

// CheckStats returns the counters of the check-back service, or false if it is off.
func (s *Store) CheckStats() (CheckStats, bool) {
	if s.checks == nil {
		return CheckStats{}, false
	}
	c := s.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.Last = c.runs.last()
	stats.Files = len(stats.Last)
	return stats, true
}

// defaultInterval returns the dialect's interval between rounds.
func (c *checkService) defaultInterval() time.Duration {
	return time.Duration(c.store.dialect.CheckIntervalMillis) * time.Millisecond
}

func (c *Checks) validate() []error {
	var errs []error
	for _, v := range []struct {
		name  string
		value int64
	}{{"Every", int64(c.Every)}, {"MinAge", int64(c.MinAge)}, {"MaxAge", int64(c.MaxAge)}, {"InFlight", int64(c.InFlight)}} {
		if v.value < 0 {
			errs = append(errs, fmt.Errorf("rocketstore: Checks.%s is %d, want 0 or more", v.name, v.value))
		}
	}
	return errs
}
