package replica

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// FeedOptions configure [Feed]. The zero value and nil are valid.
type FeedOptions struct {
	// Started is called once, with the physical offset at which the transfer begins.
	Started func(offset int64)
	// Acknowledged is called with each offset that the follower confirms after that. [Follow] confirms synced bytes; a
	// Java slave confirms bytes in its memory.
	Acknowledged func(offset int64)
}

// linger is how long a feed that has caught up collects new records. It saves the master a write per message.
const linger = 25 * time.Millisecond

// Feed sends the log of s to the follower on conn, until ctx ends or the connection fails. An empty follower receives the
// whole log. Feed closes conn and always returns an error: [ErrBehind] if the follower needs deleted segments, and
// [ErrInvalid] if it claims bytes that it cannot have.
//
// A [Copy] that begins late also uses such connections to fetch the kept files, old values and the compacted topics.
//
// A segment that is old or emptied by removals waits for the follower, for up to ten minutes. Limits on size do not wait.
func Feed(ctx context.Context, s *rocketstore.Store, conn net.Conn, o *FeedOptions) error {
	store := (*assembly.Store)(s)
	f := &feeder{store: store, conn: timedConn{conn}, started: make(chan struct{}), cuts: store.Truncations()}
	if o != nil {
		f.opts = *o
	}
	var leave func()
	f.hold, leave = store.Retention().Readers.Add(fmt.Sprint("the live copy at ", conn.RemoteAddr()), math.MaxInt64)
	defer leave()
	return runTogether(ctx, conn, f.readReports, f.sendLog)
}

// runTogether runs tasks until one returns or ctx ends. Then it closes conn, waits for all tasks and returns the cause.
func runTogether(ctx context.Context, conn net.Conn, tasks ...func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { cancel(task(ctx)) })
	}
	<-ctx.Done()
	_ = conn.Close() // the cause matters more
	running.Wait()
	return context.Cause(ctx)
}

// feeder is the master's side of one connection.
type feeder struct {
	store   *assembly.Store
	conn    timedConn
	opts    FeedOptions
	hold    *retention.Reader // keeps the log that the follower has not confirmed
	started chan struct{}     // closed when the first report has set sent
	sent    atomic.Int64      // end of the bytes that are sent or being sent
	cuts    int               // truncations of the store when the connection began
	header  [headerSize]byte
}

func (f *feeder) readReports(ctx context.Context) error {
	var b [reportSize]byte
	for first := true; ; first = false {
		if _, err := io.ReadFull(f.conn, b[:]); err != nil {
			return err
		}
		offset := int64(binary.BigEndian.Uint64(b[:]))
		asksForState := offset == requestCatalog || offset == requestCompaction || offset == requestKept
		switch {
		case first && asksForState:
			return f.sendState(ctx, offset)
		case first:
			if err := f.startAt(offset); err != nil {
				return err
			}
		case offset < 0 || offset > f.sent.Load():
			return fmt.Errorf("%w: the follower acknowledges offset %d, but was sent only %d", ErrInvalid, offset, f.sent.Load())
		default:
			f.hold.Next.Store(offset)
			if f.opts.Acknowledged != nil {
				f.opts.Acknowledged(offset)
			}
		}
	}
}

// startAt handles the first report. For an offset outside the log, a last heartbeat tells the follower the nearest bound.
func (f *feeder) startAt(offset int64) error {
	f.hold.Next.Store(offset)
	switch start, end := f.store.Bounds(); {
	case offset == 0:
		offset = start
	case offset < 0 || offset > end:
		_ = f.sendFrame(end, nil)
		return fmt.Errorf("%w: the follower is at offset %d, but the log ends at %d; it has diverged or runs in controller mode",
			ErrInvalid, offset, end)
	case offset < start:
		_ = f.sendFrame(start, nil)
		return behind(offset, start)
	}
	f.sent.Store(offset)
	if f.opts.Started != nil {
		f.opts.Started(offset)
	}
	close(f.started)
	return nil
}

func (f *feeder) sendLog(ctx context.Context) error {
	select {
	case <-f.started:
	case <-ctx.Done():
		return ctx.Err()
	}
	sendChunk := func(b []byte) error { // at the end of the log this is a heartbeat
		if f.store.Truncations() != f.cuts {
			return rocketstore.ErrTruncated // the next connection compares the logs
		}
		n := int64(len(b))
		return f.sendFrame(f.sent.Add(n)-n, b)
	}
	for ctx.Err() == nil {
		_, end := f.store.Bounds()
		from := f.sent.Load()
		if err := f.store.ReadRaw(from, chunkSize, sendChunk); err != nil {
			return fmt.Errorf("send the log at offset %d: %w", f.sent.Load(), err)
		}
		if sent := f.sent.Load(); sent >= end || sent == from { // in the second case, the rest waits for its sync
			f.awaitGrowth(ctx)
		}
	}
	return ctx.Err()
}

// awaitGrowth blocks until the log has unsent bytes or a heartbeat is due.
func (f *feeder) awaitGrowth(ctx context.Context) {
	time.Sleep(linger)
	ctx, cancel := context.WithTimeout(ctx, heartbeatEvery)
	defer cancel()
	if err := f.store.WaitAppended(ctx, f.sent.Load()+1); err != nil {
		wait.For(ctx, time.Second) // the store is stalled, closed or read-only
	}
}

func (f *feeder) sendFrame(offset int64, b []byte) error {
	frame := net.Buffers{header{offset, int32(len(b))}.appendTo(f.header[:0]), b}
	if len(b) == 0 {
		frame = frame[:1]
	}
	_ = f.conn.SetWriteDeadline(time.Now().Add(silenceLimit)) // the write reports a closed connection
	_, err := frame.WriteTo(f.conn.Conn)
	return err
}
