package write

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Writer is the one way into the log of an open store. Its methods may be called from many goroutines.
type Writer struct {
	// Set before the first use.
	Log       *commitlog.Log
	Queues    *consumequeue.Table
	Tx        *recovery.Transactions // nil without a state table
	Encoder   *change.Encoder
	Dispatch  *dispatch.Dispatcher
	Progress  *progress.Tables
	Reserve   *reserve.Reserve // nil when read-only
	Size      *SizeWatch
	Topics    TopicLimits
	Postponed *postponed.List
	Logger    *slog.Logger
	// MakesRoom reports whether a change that a limit refuses would free more than it takes.
	MakesRoom func(context.Context, *change.Change) bool
	// Propose returns once a broker group has stored the change on this member, with AppendRaw. It is nil for a lone store.
	Propose func(context.Context, *change.Change) error

	// Begun is called once the log has a segment, if Empty is set.
	Begun func()

	Empty      atomic.Bool       // the log had no segment when it was opened or cut
	Numbers    commitlog.Counter // for the prepared messages of a state table
	LeaveFirst atomic.Bool       // the next put follows a gap in queue offsets; see commitlog.Log.LeaveFirstSegment
	Spanning   sync.RWMutex      // held while a batch of several segments is written

	started    atomic.Int64 // physical offset after the last change.Started; a cut may have taken it
	feed       feed
	locks      change.QueueLocks // of a member
	lightTurns sequencer.Line
	unmapped   atomic.Pointer[failedMapping]
}

// Apply stores the records of a change, and then its progress. After an error, c.Results shows which runs are stored: a lone log
// may keep the first ones of a change that is not Whole.
func (w *Writer) Apply(ctx context.Context, c *change.Change) error {
	if err := w.passTopics(ctx, c); err != nil {
		return err
	}
	claim, err := w.admit(ctx, c)
	if err != nil {
		return err
	}
	defer w.Size.Release(claim)
	if w.Propose != nil {
		err = w.applyAsMember(ctx, c)
	} else {
		err = w.applyAlone(ctx, c)
		w.noteBeginning()
	}
	return err
}

// longBody is the length in bytes above which a message is encoded before the append lock is taken.
const longBody = 64 << 10

// Put appends a message to its queue. A lone log encodes a plain message in place, which saves the change and a copy.
// Put fills res, because passing a result up through each caller costs a tenth of a small put.
func (w *Writer) Put(ctx context.Context, m *message.Message, p change.Promise, res *change.Result) error {
	queue, err := w.Encoder.Queue(m.Topic, m.QueueID)
	if err != nil {
		return err
	}
	m = w.Encoder.WithoutTransaction(m)
	mayDeleteKey := len(m.Body) == 0 && w.Encoder.Compacted.Has(m.Topic) // see MakesRoom
	isPlain := len(m.Body) <= longBody && !names.IsLight(m.Topic) && w.Encoder.EncodesPlainly(m.Properties)
	if w.Propose != nil || mayDeleteKey || !isPlain || p == change.Started {
		*res, err = w.Encoder.Append(ctx, w, m, queue, p)
		return err
	}
	if err := w.AdmitMessage(ctx, m); err != nil {
		return err
	}
	claim, err := w.admitPlain(ctx, m, queue)
	if err != nil {
		return err
	}
	defer w.Size.Release(claim)
	if err := w.prepare(ctx, ordinary); err != nil {
		return err
	}
	var at commitlog.Result
	host := w.Encoder.StoreHost(m)
	err = w.Log.Put(ctx, m, w.Encoder.Dialect, host, queue, p == change.Awaited, &at)
	w.noteBeginning()
	if at.Size > 0 {
		res.PhysicalOffset, res.QueueOffset, res.Size, res.StoreTimestamp = at.PhysicalOffset, at.QueueOffset, at.Size, at.StoreTimestamp
		res.StoreHost = *host
	} else if err != nil {
		return w.refused(err)
	}
	return err
}

// noteBeginning follows an append, and calls Begun after the first.
func (w *Writer) noteBeginning() {
	if !w.Empty.Load() || len(w.Log.Queue().Segments()) == 0 {
		return
	}
	if first := w.Empty.Swap(false); first {
		w.Begun()
	}
}

// ordinary stands for a change without privileges. It is only read.
var ordinary = new(change.Change)
