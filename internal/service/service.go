package service

import (
	"context"
	"math"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// AllChanges makes AwaitSync of a [Store] wait for all changes so far.
const AllChanges int64 = math.MaxInt64

// Store is what a service may ask of its store.
type Store interface {
	// Reader reads the queues and the log.
	Reader() *reader.Reader
	// Log reads the files of the log, and steps over damage.
	Log() state.Log
	// WaitDispatched blocks until the records before a physical offset are in their queues.
	WaitDispatched(ctx context.Context, upTo int64) error
	// AwaitSync blocks until the changes of services before a physical offset are as durable as a put; see [change.Promise].
	AwaitSync(ctx context.Context, upTo int64) error
	// WaitReadable blocks until every change whose Apply has returned is in its queues, unless its sync fails or times out.
	WaitReadable(ctx context.Context) error
	// WaitPuts is WaitReadable for the changes whose callers have their answer. It does not wait for the syncs of services.
	WaitPuts(ctx context.Context) error
	// WaitTopics is WaitPuts for the changes of some topics. It may return before dispatch has reached the others.
	WaitTopics(ctx context.Context, topics []string) error
	// WaitQueue blocks until a queue may hold a queue offset, ctx ends or the store closes.
	WaitQueue(ctx context.Context, topic string, id int32, at int64)

	// Removed reports whether a trim or the deletion of its topic has removed a record. That includes a waiting one.
	Removed(r *commitlog.Record) bool
	// LastDeletion returns the physical offset at which a topic was last deleted, or 0.
	LastDeletion() int64

	// Encoder builds changes.
	Encoder() *change.Encoder
	change.Applier

	// Progress holds the offsets of groups and services.
	Progress() *progress.Tables
	// SaveProgress calls Save on all services and makes the progress durable.
	SaveProgress() error
	// SaveOrPostponeProgress makes the progress durable as it is. On a full disk it leaves that to the next put instead of failing.
	SaveOrPostponeProgress() error

	// Now returns the store's time in ms.
	Now() int64
}

// Service is what a store asks of each service.
type Service interface {
	// Lead does the service's own work until ctx ends, or returns at once if there is none. A lone store leads while it
	// is open, a member of a group during its terms. Two calls never overlap.
	Lead(ctx context.Context)
	// Save brings the service's progress up to date. A store that leads calls it before it saves the progress.
	Save() error
	// Undo drops what the service holds about the records that a cut is about to remove. Package cut has taken back the progress.
	// Dispatch stands still during the call, and the next call is Restore.
	Undo(plan *cut.Plan) error
	// Restore starts again from the log and the progress, after a cut or after a group has replaced the progress.
	Restore() error
	// Review takes in the work that the log shows from a physical offset on, and that the saved progress may lack. The store
	// calls it after an opening and after a cut, before anything is appended.
	Review(ctx context.Context, from int64) error
	// Settled returns the physical offset from which the next opening must review the log, or progress.All.
	Settled() int64
	Holder
}

// Passive gives a service that embeds it the methods for which it has no work.
type Passive struct{ NeedsNothing }

// Lead does nothing.
func (Passive) Lead(context.Context) {}

// Save does nothing.
func (Passive) Save() error { return nil }

// Undo does nothing.
func (Passive) Undo(*cut.Plan) error { return nil }

// Restore does nothing.
func (Passive) Restore() error { return nil }

// Review does nothing.
func (Passive) Review(context.Context, int64) error { return nil }

// Settled asks for no review.
func (Passive) Settled() int64 { return progress.All }

// LookAtClockEvery is the longest sleep of a service that waits for a time of the system's clock, which somebody may set.
const LookAtClockEvery = time.Second
