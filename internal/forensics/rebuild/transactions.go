package rebuild

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// openTransactions creates the requested 3.1 transaction files.
func (b *builder) openTransactions(to mappedfile.FS, o Options, sizes read.Sizes) (err error) {
	if o.Redo {
		if b.redo, err = redolog.Open(to, redolog.Dir, &redolog.Options{SegmentSize: sizes.RedoLog}); err != nil {
			return err
		}
		b.sinks = append(b.sinks, recovery.NewRedoSink(b.redo))
	}
	if o.States {
		b.states, err = txstate.Open(to, txstate.Dir, &txstate.Options{SegmentSize: sizes.StateTable})
	}
	return err
}

// makeStates rebuilds the state table in a second pass over the log. Each record gets the number in its message.
func (b *builder) makeStates(ctx context.Context) error {
	l := &logRecords{b.dir.RecordReader()}
	defer l.Close()
	if err := recovery.MakeStates(ctx, l, events(ctx, b.dir), 0, b.states, warningSink(b.deliver)); err != nil {
		return err
	}
	return b.states.Sync(0)
}

// events yields the redo units of the log's records. It ignores damage, which the first pass has reported.
func events(ctx context.Context, d *read.Dir) iter.Seq2[redolog.Entry, error] {
	return func(yield func(redolog.Entry, error) bool) {
		n := int64(0)
		for r, err := range d.WithoutKept().Log(ctx, read.LogRange{}, finding.Ignore) {
			u, isEvent := derive.Event(&r.Record)
			counts := isEvent && r.Damaged == ""
			if err == nil && !counts {
				continue
			}
			if !yield(redolog.Entry{Index: n, Unit: u}, err) {
				return
			}
			n++
		}
	}
}

// logRecords implements recovery.Records.
type logRecords struct{ read.RecordReader }

// Read implements recovery.Records. The record's slices are valid until the next call.
func (l *logRecords) Read(off int64) (commitlog.Record, mappedfile.View, error) {
	r, err := l.At(off)
	if err == nil && r == nil {
		err = mappedfile.ErrOutOfRange
	}
	if err != nil {
		return commitlog.Record{}, mappedfile.View{}, err
	}
	return *r, mappedfile.View{}, nil
}

// Peek implements recovery.Records.
func (l *logRecords) Peek(off int64) (commitlog.Header, error) {
	r, _, err := l.Read(off)
	return commitlog.Header{
		Size: r.Size, QueueID: r.QueueID, QueueOffset: r.QueueOffset, SysFlag: r.SysFlag, StoreTimestamp: r.StoreTimestamp,
	}, err
}
