package replica

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// FollowOptions configure [Follow]. The zero value and nil are valid.
type FollowOptions struct {
	// CompareAll compares the copy's whole log with the master's, instead of only its last record. Use it to find
	// the last common record after a [*DivergedError].
	CompareAll bool
	// Synced is called with the physical offset up to which the copy matches the master and is durable.
	Synced func(offset int64)
}

// Follow appends the log that [Feed] sends on conn to s, until ctx ends or the connection fails. For a Java master, use
// [Copy]. Open s with the master's [rocketstore.Store.Layout] and with HoldDelayed, and do not put into it.
// The log does not say which topics are compacted: call [rocketstore.Store.SetCompacted] on s too.
// Nor does it hold the kept files and values from before its start. So an empty store that follows a master which has
// deleted segments gets a warning at each opening. Begin with a snapshot of the master instead, or use [Copy].
//
// Follow acknowledges only durable bytes, under every sync policy. With [rocketstore.SyncInterval] it catches up faster,
// because it receives while it syncs. Readers of s may then see a message before it is durable.
//
// Follow closes conn and always returns an error. Call it again with a new connection to continue, unless the error is
// [ErrBehind], [ErrInvalid] or a [*DivergedError].
func Follow(ctx context.Context, s *rocketstore.Store, conn net.Conn, o *FollowOptions) error {
	o = cmp.Or(o, &FollowOptions{})
	store := (*assembly.Store)(s)
	last, err := store.LastRecord(ctx)
	if err != nil {
		_ = conn.Close() // nothing was sent
		return err
	}
	from, end := s.Bounds()
	if !o.CompareAll {
		from = max(from, last)
	}
	f := newFollower(store, conn, from, o.Synced)
	f.anyStart = end == 0
	return runTogether(ctx, conn, f.receive, f.sendReports)
}

// follower is the copy's side of one connection.
type follower struct {
	log      logWriter
	conn     timedConn
	request  int64 // the first report
	anyStart bool  // the first frame decides where the log begins
	answered bool  // a frame has arrived
	onSynced func(offset int64)
	header   [headerSize]byte

	matched atomic.Int64  // end of the bytes that were compared or stored, or -1; receive raises it
	grown   chan struct{} // signals that matched has risen
}

// newFollower returns a follower that requests the log from a record boundary on.
func newFollower(s *assembly.Store, conn net.Conn, from int64, onSynced func(int64)) *follower {
	_, end := s.Bounds()
	f := &follower{conn: timedConn{conn}, request: from, onSynced: onSynced, grown: make(chan struct{}, 1)}
	f.log = logWriter{
		store: s, segmentSize: s.Log().SegmentSize(), offset: from, ownEnd: end, masterEnd: math.MaxInt64, common: -1,
		pending: make([]byte, 0, chunkSize),
	}
	f.matched.Store(-1)
	return f
}

// skipFirstByte requests offset 1 instead of 0, which a Java master takes to mean its newest segment. Byte 0 is the top
// byte of a size, and zero for every record below 16 MiB.
func (f *follower) skipFirstByte() {
	f.request, f.log.pending = 1, append(f.log.pending, 0)
}

// receive reads frames until an error occurs. It stores together all the frames that one read returns, because a Java
// master sends at most 32 KiB in each.
func (f *follower) receive(ctx context.Context) error {
	in := bufio.NewReaderSize(f.conn, readSize)
	for frame, left := 0, 0; ; {
		if left == 0 {
			h, err := f.readHeader(in)
			if err != nil {
				return cmp.Or(f.log.flush(ctx), err)
			}
			if h.size == 0 || h.offset != f.log.received() { // checkHeader may name the last compared record
				if err := f.log.flush(ctx); err != nil {
					return err
				}
			}
			if err := f.checkHeader(h, frame); err != nil {
				return err
			}
			frame, left = frame+1, int(h.size)
		} else {
			n, err := f.log.readFrom(in, left)
			if err != nil {
				return cmp.Or(f.log.flush(ctx), err)
			}
			left -= n
		}
		lacksHeader := left == 0 && in.Buffered() < headerSize
		if in.Buffered() == 0 || lacksHeader { // the next read may block
			if err := f.log.flush(ctx); err != nil {
				return err
			}
			f.matched.Store(f.log.offset)
			wait.Signal(f.grown)
		}
	}
}

func (f *follower) readHeader(in *bufio.Reader) (header, error) {
	if _, err := io.ReadFull(in, f.header[:]); err != nil {
		return header{}, err
	}
	f.answered = true
	return decodeHeader(&f.header)
}

// checkHeader returns an error unless the frame with this number continues the log.
func (f *follower) checkHeader(h header, frame int) error {
	want := f.log.received()
	switch {
	case h.offset == want:
		if h.size == 0 && frame > 0 && want < f.log.ownEnd && f.log.masterEnd == math.MaxInt64 {
			return f.log.diverged() // Feed sends heartbeats only at the end of its log
		}
		return nil
	case frame > 0:
		return fmt.Errorf("%w: a frame at offset %d, want %d", ErrInvalid, h.offset, want)
	case f.anyStart:
		f.log.offset = h.offset
		if h.offset == 0 || f.log.store.Mode() == assembly.Member || f.log.store.Mode() == assembly.HeldMember { // a member fetches the rest
			return nil
		}
		return f.log.store.Compactor().MarkPartial(nil)
	case h.offset > want:
		return linkError{behind(want, h.offset)}
	}
	return linkError{f.log.diverged()}
}

// sendReports requests the log and then acknowledges it. Syncs run here, so that receiving continues meanwhile.
func (f *follower) sendReports(ctx context.Context) error {
	tick := time.NewTicker(heartbeatEvery)
	defer tick.Stop()
	var b [reportSize]byte
	for report := f.request; ; {
		if _, err := f.conn.Write(binary.BigEndian.AppendUint64(b[:0], uint64(report))); err != nil {
			wait.For(ctx, time.Second) // the frames that are still unread may explain the break
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.grown:
		case <-tick.C:
		}
		matched := f.matched.Load() // before the sync, which covers only earlier appends
		if err := f.log.store.Sync(); err != nil {
			return err
		}
		report = max(report, matched)
		if matched >= 0 && f.onSynced != nil {
			f.onSynced(matched)
		}
	}
}
