// Package change builds what a store's write path stores: some encoded records, and the progress that goes with them.
//
//	c := encoder.NewChange()
//	defer c.Release()
//	if err := c.Add(m, queue); err != nil {
//		return err
//	}
//	err := store.Apply(ctx, c)
//
// Changes are pooled, so building one allocates nothing.
package change

import (
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/message"
)

// Change is a list of records and the progress that storing them makes.
type Change struct {
	// Records holds the encoded records of all Runs.
	Records []byte
	Runs    []Run
	// Delay is the progress of the delay level that delivers the records. Level 0 means none.
	Delay progress.Delay
	// Whole makes a lone log store all runs or none, as a group always does. Each run is then one record with a Sequence.
	Whole bool
	// Ends are the conditions of a Whole change. Without records, and unless it is Awaited, the store tests them and asks nobody else.
	Ends []End
	// Promise says who waits for the sync.
	Promise Promise
	// Urgent keeps the change from waiting for deletion, because deletion may wait for the change.
	Urgent bool
	// Admitted exempts the change from the size limits of retention. Its writer has asked for room before, or writes only progress.
	Admitted bool
	// Refusal is the error of a Whole change that a topic has no room for. It waits for Apply, because a duplicate id outranks it.
	Refusal error
	// Replaces says that the change turns as many bytes into garbage as it adds. So it may pass a limit, unless a group fills the store.
	Replaces bool
	// Reserve says how much of the reserve the change may take on a full disk. Any use also exempts it from a limit on the directory.
	Reserve reserve.Use
	// Results receives one result for each run that was stored, even if the change fails.
	Results []Result
	// Head rewrites a first record that states the size of the others, after Light has changed that. It may be nil.
	Head interface{ WriteHead() error }
	// Appended is called by a lone log between the append, which may have failed, and the wait for the sync. It may be nil.
	Appended func()
	// Light belongs to the write path.
	Light *Numbering

	encoder    *Encoder
	hasClaims  bool // a record may have blank offsets for light queues
	isUnsealed bool // only records with zeros get a seal; see Fits
}

// Run is one or more records for one queue. They stay together in one segment.
type Run struct {
	From, To int // positions in Change.Records
	// Sequence assigns the queue offsets. With nil, the records keep theirs.
	Sequence commitlog.Sequence
	Host     message.Host // store host of the first record
}

// Result describes where a run was stored.
type Result struct {
	PhysicalOffset int64
	QueueOffset    int64
	Size           int // bytes of the run, or 0 if it was not stored
	StoreTimestamp int64
	StoreHost      message.Host
}

var changes = sync.Pool{New: func() any { return &Change{Records: make([]byte, 0, 8<<10), Light: new(Numbering)} }}

// NewChange returns an empty change. The caller releases it.
func (e *Encoder) NewChange() *Change {
	c := changes.Get().(*Change)
	c.encoder = e
	return c
}

// Reset empties the change and keeps its memory.
func (c *Change) Reset() {
	clear(c.Runs) // they point to queues
	clear(c.Light.units)
	clear(c.Light.runs)
	*c = Change{Records: c.Records[:0], Runs: c.Runs[:0], Ends: c.Ends[:0], Results: c.Results[:0], Light: c.Light, encoder: c.encoder}
	c.Light.units, c.Light.runs = c.Light.units[:0], c.Light.runs[:0]
}

// Release returns the change to its pool.
func (c *Change) Release() {
	c.Reset()
	c.encoder = nil
	changes.Put(c)
}

// Add adds a message as a run of its own. After an error the change is as before.
func (c *Change) Add(m *message.Message, seq commitlog.Sequence) error {
	if err := c.Encode(m); err != nil {
		return err
	}
	return c.EndRun(seq, *c.encoder.StoreHost(m))
}

// AddCopy is Add for a modified copy of a stored record.
func (c *Change) AddCopy(r *commitlog.Record, seq commitlog.Sequence) error {
	if err := c.accept(c.encodeCopy(c.Records, r)); err != nil {
		return err
	}
	return c.EndRun(seq, r.StoreHost)
}

// Encode adds a message to the run that the next EndRun completes.
func (c *Change) Encode(m *message.Message) error { return c.accept(c.encode(c.Records, m)) }

func (c *Change) accept(records []byte, err error) error {
	if err == nil {
		c.Records = records
	}
	return err
}

// EndRun makes a run of the records since the last run. If they are too large, it drops them.
func (c *Change) EndRun(seq commitlog.Sequence, host message.Host) error {
	from := 0
	if n := len(c.Runs); n > 0 {
		from = c.Runs[n-1].To
	}
	if int64(len(c.Records)-from) > c.encoder.MaxRun {
		c.unseal(len(c.Runs))
	}
	if size := int64(len(c.Records) - from); size > c.encoder.MaxRun {
		c.Records = c.Records[:from]
		return &commitlog.LimitError{What: "record", Size: size, Limit: c.encoder.MaxRun}
	}
	c.Runs = append(c.Runs, Run{from, len(c.Records), seq, host})
	return nil
}

// Stored records where the write path has stored the next run.
func (c *Change) Stored(at commitlog.Result) {
	c.Results = append(c.Results, Result{at.PhysicalOffset, at.QueueOffset, at.Size, at.StoreTimestamp, c.Runs[len(c.Results)].Host})
}

// Result returns the result of run i, or zero if that run was not stored.
func (c *Change) Result(i int) Result {
	if i >= len(c.Results) {
		return Result{}
	}
	return c.Results[i]
}

// Outcome is what a put of one message returns.
type Outcome struct {
	Result
	Err error
}

// Applier stores changes.
type Applier interface {
	// Apply stores a change. After an error, c.Results shows which runs are stored.
	Apply(ctx context.Context, c *Change) error
}

// Append applies a change of one message. If the result has a Size, the message is stored despite an error.
func (e *Encoder) Append(ctx context.Context, to Applier, m *message.Message, seq commitlog.Sequence, p Promise) (Result, error) {
	c := e.NewChange()
	defer c.Release()
	if err := c.Add(m, seq); err != nil {
		return Result{}, err
	}
	c.Promise = p
	err := to.Apply(ctx, c)
	return c.Result(0), err
}
