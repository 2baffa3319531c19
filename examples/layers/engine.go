package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// engine is a store in the format of RocketMQ 3.1, for one goroutine. It writes only to the log. Dispatch derives the other files.
type engine struct {
	recovery.Parts
	lock    io.Closer
	session *recovery.Session
	numbers commitlog.Counter // of prepared messages
	host    message.Host      // a part of each message's id
}

// open locks a directory, opens its files and recovers them.
func open(ctx context.Context, fsys mappedfile.FS) (e *engine, err error) {
	e = &engine{host: message.HostFrom(netip.MustParseAddrPort("127.0.0.1:10911"))}
	if e.lock, err = fsys.Lock(recovery.LockFile); err != nil {
		return nil, err
	}
	if err = openParts(&e.Parts, fsys); err == nil {
		e.session, err = recovery.Start(ctx, &e.Parts, nil)
	}
	if err != nil {
		return nil, errors.Join(err, e.Close(), e.lock.Close())
	}
	e.numbers.Next = e.Tx.States.Next()
	return e, nil
}

// openParts chooses small files, so that a short run fills several. The default sizes are RocketMQ's.
func openParts(p *recovery.Parts, fsys mappedfile.FS) error {
	var errs [6]error
	p.FS, p.Tx = fsys, &recovery.Transactions{}
	p.Log, errs[0] = commitlog.Open(fsys, &commitlog.Options{SegmentSize: 16384})
	p.Queues, errs[1] = consumequeue.OpenTable(fsys, recovery.QueueDir, &consumequeue.Options{SegmentSize: 600})
	p.Index, errs[2] = index.Open(fsys, recovery.IndexDir, &index.Options{Slots: 50, Entries: 100, Dialect: dialect.V31()})
	p.Tx.States, errs[3] = txstate.Open(fsys, txstate.Dir, &txstate.Options{SegmentSize: 720})
	p.Tx.Redo, errs[4] = redolog.Open(fsys, redolog.Dir, &redolog.Options{SegmentSize: 40000})
	p.Derive, errs[5] = recovery.NewDeriver(dialect.V31(), "")
	return errors.Join(errs[:]...)
}

// stop leaves a directory that needs no recovery.
func (e *engine) stop(ctx context.Context) error {
	return errors.Join(e.session.Close(ctx), e.lock.Close())
}

// put stores a message and returns its queue offset. A prepared message enters no queue, and gets a number instead.
func (e *engine) put(ctx context.Context, m *message.Message) (int64, error) {
	record, err := commitlog.AppendMessageAt(nil, m, e.Derive.Dialect, &e.host)
	if err != nil {
		return 0, err
	}
	queue, err := e.Queues.Ensure(m.Topic, m.QueueID)
	if err != nil {
		return 0, err
	}
	if m.SysFlag.Transaction() == message.FlagPrepared {
		return e.append(ctx, record, &e.numbers)
	}
	return e.append(ctx, record, queue)
}

// end commits or rolls back the transaction with a number.
func (e *engine) end(ctx context.Context, number int64, commit bool) error {
	if err := e.session.Dispatch(ctx); err != nil { // the table must know every earlier end, even after a failed call
		return err
	}
	row, err := e.Tx.States.Get(number)
	if err != nil {
		return err
	}
	if row.State != txstate.Prepared {
		return fmt.Errorf("transaction %d is already %v", number, row.State)
	}
	prepared, view, err := e.Log.ReadCopy(row.CommitOffset)
	if err != nil {
		return err
	}
	defer view.Release()
	var queue commitlog.Sequence
	if commit {
		if queue, err = e.Queues.Ensure(string(prepared.Topic), prepared.QueueID); err != nil {
			return err
		}
	}
	outcome := prepared.Outcome(commit)
	_, err = e.append(ctx, outcome.AppendTo(nil), queue)
	return err
}

// append returns when a record is on the disk and readers can find it.
func (e *engine) append(ctx context.Context, record []byte, offsets commitlog.Sequence) (int64, error) {
	record, err := commitlog.Protect(record, 0)
	if err != nil {
		return 0, err
	}
	stored, err := e.Log.Append(ctx, record, offsets, true)
	if err != nil {
		return 0, err
	}
	return stored.QueueOffset, e.session.Dispatch(ctx)
}

// read returns the messages of a queue.
func (e *engine) read(topic string, queueID int32) (found []*message.Message, _ error) {
	queue := e.Queues.Lookup(topic, queueID)
	if queue == nil {
		return nil, nil
	}
	for from, end := queue.Bounds(); ; {
		at, unit, err := queue.Next(from, end)
		if err != nil || at == end {
			return found, err
		}
		m, err := e.messageAt(unit.PhysicalOffset)
		if err != nil {
			return nil, err
		}
		found, from = append(found, m), at+1
	}
}

// find returns the newest message with a key, or nil. The index holds only hashes, and includes prepared messages.
func (e *engine) find(topic, key string) (*message.Message, error) {
	for hit, err := range e.Index.Query(topic, key, 0, math.MaxInt64) {
		if err != nil {
			return nil, err
		}
		m, err := e.messageAt(hit.PhysicalOffset)
		if err != nil {
			return nil, err
		}
		if m.Topic == topic && slices.Contains(m.Keys(), key) && m.SysFlag.Queued() {
			return m, nil
		}
	}
	return nil, nil
}

func (e *engine) messageAt(physicalOffset int64) (*message.Message, error) {
	record, view, err := e.Log.ReadCopy(physicalOffset)
	if err != nil {
		return nil, err
	}
	defer view.Release()
	return record.Message(), nil
}
