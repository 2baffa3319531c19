package compactor

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// One member sends its compaction logs to another as frames. Integers are big-endian.
//
//	offset  size  field
//	0       1     kind
//	1       4     n
//	5       n     content
//	5+n     4     CRC-32 of all frames up to here, without their checksums
const (
	frameQueue   = 'Q' // a sharedQueue as JSON; the names ascend
	frameRecord  = 'R' // 8 bytes of tags code, and the next record of that queue; a damaged one has a wrong CRC, and may lack its key
	frameWait    = 'W' // empty: the sender waits for a round
	frameFailure = 'F' // the text of the sender's error
	frameEnd     = 'E' // empty

	frameHeader = 5
	shareStep   = 64 << 10 // the most bytes of one read or write, so that a deadline for each means a least rate
	// longestWait limits the wait for a round, whose disk may hang.
	longestWait = 15 * time.Minute
)

type sharedQueue struct {
	Name    compactlog.Name  `json:"name"`
	Sizes   compactlog.Sizes `json:"sizes"`
	Covered int64            `json:"covered"`
}

// ErrTransfer marks the errors of [Receive] that another attempt or another sender may avoid.
var ErrTransfer = errors.New("the transfer has failed")

// Share writes the compaction logs for a member or a live copy whose commit log starts at a physical offset. The own log must reach that far.
// Rounds and removals wait while a queue is sent, so writes to w need a deadline.
//
// The logs may be ahead of that member. That does no harm, because its commit log will get the same messages and removals.
func (s *Service) Share(ctx context.Context, w io.Writer, logStart int64) error {
	out := &frameWriter{w: bufio.NewWriterSize(w, shareStep)}
	err := cmp.Or(s.checkComplete(), s.checkNoLoss())
	if err == nil {
		err = s.store.WaitReadable(ctx)
	}
	for _, q := range s.all() {
		if err == nil {
			err = q.wrap(q.share(ctx, out, logStart))
		}
	}
	return out.end(cmp.Or(err, s.stopped(ctx)))
}

// checkNoLoss keeps a lone store from passing off logs with known gaps as whole.
func (s *Service) checkNoLoss() error {
	if lost, _ := s.readFile(archive.LossFile); s.opts.Member == nil && len(lost)+len(s.Partial()) > 0 { // most stores have none
		return errors.New("its compaction logs lack messages; see the warnings at its start")
	}
	return nil
}

// SharePart is Share for [PartRepair.Receive]. It sends what the files have, even if they are damaged or incomplete, and holds up no round.
func (s *Service) SharePart(ctx context.Context, w io.Writer, p Part) error {
	out := &frameWriter{w: bufio.NewWriterSize(w, shareStep)}
	err := s.store.WaitReadable(ctx)
	if of := s.store.Reader().Queue(p.Name.Topic, p.Name.QueueID); of != nil && s.Has(p.Name.Topic) {
		s.queueOf(of) // it may have no copies yet
	}
	if q := s.queueNamed(p.Name); q != nil && err == nil {
		err = q.sharePart(ctx, out, p)
	}
	return out.end(cmp.Or(err, s.stopped(ctx)))
}

func (q *queue) sharePart(ctx context.Context, out *frameWriter, p Part) error {
	head, rewrites := sharedQueue{q.name, q.dir.Sizes(), q.log.Covered()}, q.log.Rewrites()
	if q.Wants() || q.Broken() { // its gaps prove nothing, and it cannot send all its files
		head.Covered = 0
	}
	err := out.sendQueue(head)
	send := func(e *compactlog.Entry) bool {
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = out.sendEntry(q.name, e)
		}
		return err == nil
	}
	first, end := q.logged()
	copied := q.copied()
	scanErr := q.log.Scan(p.From, min(p.To, copied), 0, func(e *compactlog.Entry) bool { return send(q.repaired(e)) })
	for at := max(p.From, copied, first); at < min(p.To, end) && cmp.Or(err, scanErr) == nil; at++ {
		scanErr = q.readLogged(at, func(e *compactlog.Entry) bool { return compactlog.Key(&e.Record) == nil || send(e) })
	}
	firstNow, _ := q.logged()
	originalsExpired := firstNow != first && copied < p.To
	if q.log.Rewrites() != rewrites || originalsExpired {
		return errors.New("its files have changed meanwhile")
	}
	return cmp.Or(err, scanErr)
}

func (q *queue) share(ctx context.Context, out *frameWriter, logStart int64) (err error) {
	if err := q.awaitRewriting(ctx, out); err != nil {
		return err
	}
	defer func() { <-q.rewriting }()
	var needed int64
	if q.Has(q.name.Topic) && q.source() != nil {
		if needed, err = q.source().MinFor(logStart); err != nil {
			return err
		}
	}
	if err := out.sendQueue(sharedQueue{q.name, q.dir.Sizes(), q.log.Covered()}); err != nil {
		return err
	}
	first, _ := q.Widen(q.logged())
	scanErr := q.scan(first, max(needed, q.copied()), 0, func(e *compactlog.Entry) bool {
		if e.Err != nil && !q.hasPeers() { // a member sends the damage: scan shows it only what all members have
			err = e.Err
			return false
		}
		if err = ctx.Err(); err == nil {
			err = out.sendEntry(q.name, e)
		}
		return err == nil
	})
	return cmp.Or(err, scanErr)
}

// awaitRewriting takes that turn, and keeps the receiver from giving up meanwhile.
func (s *Service) awaitRewriting(ctx context.Context, out *frameWriter) error {
	for range longestWait / tickEvery {
		select {
		case s.rewriting <- struct{}{}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(tickEvery):
		}
		if err := out.sendNow(frameWait); err != nil {
			return err
		}
	}
	return fmt.Errorf("its files have been busy for %v", longestWait)
}

type frameWriter struct {
	w    *bufio.Writer
	sum  uint32
	room [frameHeader]byte
	tags [8]byte
}

func (f *frameWriter) sendQueue(q sharedQueue) error {
	head, _ := json.Marshal(q) // plain data cannot fail
	return f.send(frameQueue, head)
}

// sendEntry sends damage as such, so that no older value of its key counts again.
func (f *frameWriter) sendEntry(name compactlog.Name, e *compactlog.Entry) error {
	raw := e.Raw
	if compactlog.Key(&e.Record) == nil {
		unknown := commitlog.Record{
			Magic: commitlog.MagicV2, Topic: []byte(name.Topic), QueueID: name.QueueID, QueueOffset: e.QueueOffset,
			StoreTimestamp: e.StoreTime, Body: []byte("damaged"), BodyCRC: 1,
		}
		raw = unknown.AppendTo(nil)
	}
	return f.send(frameRecord, binary.BigEndian.AppendUint64(f.tags[:0], uint64(e.TagsCode)), raw)
}

// end sends the last frame, and returns the first error.
func (f *frameWriter) end(err error) error {
	if err != nil {
		_ = f.sendNow(frameFailure, []byte(err.Error())) // without it, the receiver still misses frameEnd
		return err
	}
	return f.sendNow(frameEnd)
}

// sendNow is send for a frame that must not wait in the buffer.
func (f *frameWriter) sendNow(kind byte, content ...[]byte) error {
	if err := f.send(kind, content...); err != nil {
		return err
	}
	return f.w.Flush()
}

func (f *frameWriter) send(kind byte, content ...[]byte) error {
	n := 0
	for _, b := range content {
		n += len(b)
	}
	f.write(binary.BigEndian.AppendUint32(append(f.room[:0], kind), uint32(n)))
	for _, b := range content {
		f.write(b)
	}
	_, err := f.w.Write(binary.BigEndian.AppendUint32(f.room[:0], f.sum))
	return err
}

func (f *frameWriter) write(b []byte) {
	f.sum = crc32.Update(f.sum, crc32.IEEETable, b)
	for part := range slices.Chunk(b, shareStep) {
		_, _ = f.w.Write(part) // the next write fails too
	}
}

// Receive durably writes what [Service.Share] has sent into an empty directory. After an error the files are useless.
func Receive(fsys mappedfile.FS, from io.Reader) error {
	var dir *compactlog.Dir
	var log *compactlog.Log
	var covered int64
	endQueue := func() error {
		if log == nil {
			return nil
		}
		return errors.Join(log.SetCovered(covered), log.Close()) // the first also syncs
	}
	r := newReceiver(from)
	r.onRecord = func(_ *commitlog.Record, raw []byte, tagsCode int64) error { return log.Append(raw, tagsCode) }
	r.onQueue = func() (err error) {
		if err := endQueue(); err != nil {
			return err
		}
		covered = r.queue.Covered
		if dir == nil {
			dir, err = compactlog.Open(fsys, compactlog.Options{Sizes: r.queue.Sizes})
		}
		if err == nil {
			log, err = dir.Open(r.queue.Name)
		}
		if err != nil { // nothing is written yet, so the name or the sizes are wrong
			return failedTransfer("%v", err)
		}
		return nil
	}
	err := r.run()
	if err == nil {
		return endQueue()
	}
	if log != nil {
		_ = log.Close() // its files are useless
	}
	return err
}

// receiver reads and checks frames.
type receiver struct {
	onQueue  func() error
	onRecord func(r *commitlog.Record, raw []byte, tagsCode int64) error

	from  io.Reader
	frame []byte
	sum   uint32
	queue sharedQueue
	end   int64 // queue offset
}

func newReceiver(from io.Reader) *receiver {
	return &receiver{from: bufio.NewReaderSize(from, shareStep)}
}

func (r *receiver) run() (err error) {
	for kind := byte(0); kind != frameEnd && err == nil; {
		var content []byte
		if kind, content, err = r.next(); err == nil {
			err = r.handle(kind, content)
		}
	}
	return err
}

func failedTransfer(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrTransfer, fmt.Sprintf(format, args...))
}

// next returns a frame that is valid until the next call.
func (r *receiver) next() (kind byte, content []byte, _ error) {
	r.frame = r.frame[:0]
	if err := r.read(frameHeader); err != nil {
		return 0, nil, err
	}
	n := int64(binary.BigEndian.Uint32(r.frame[1:]))
	if limit := max(shareStep, r.queue.Sizes.Log); n > limit {
		return 0, nil, failedTransfer("a frame has %d bytes, want at most %d", n, limit)
	}
	if err := r.read(int(n) + crc32.Size); err != nil {
		return 0, nil, err
	}
	summed := r.frame[:frameHeader+n]
	if r.sum = crc32.Update(r.sum, crc32.IEEETable, summed); r.sum != binary.BigEndian.Uint32(r.frame[len(summed):]) {
		return 0, nil, failedTransfer("a frame has a wrong checksum")
	}
	return summed[0], summed[frameHeader:], nil
}

// read lets the frame grow only as the bytes arrive.
func (r *receiver) read(n int) error {
	for ; n > 0; n -= shareStep {
		at, step := len(r.frame), min(n, shareStep)
		r.frame = slices.Grow(r.frame, step)[:at+step]
		if _, err := io.ReadFull(r.from, r.frame[at:]); err != nil {
			return failedTransfer("%v", err)
		}
	}
	return nil
}

func (r *receiver) handle(kind byte, content []byte) error {
	switch {
	case kind == frameRecord && r.queue.Sizes.Log > 0 && len(content) > 8:
		return r.add(content[8:], int64(binary.BigEndian.Uint64(content)))
	case kind == frameQueue:
		return r.beginQueue(content)
	case kind == frameEnd, kind == frameWait:
		return nil
	case kind == frameFailure:
		return failedTransfer("%s", content)
	}
	return failedTransfer("unexpected frame %q", kind)
}

func (r *receiver) beginQueue(content []byte) error {
	var q sharedQueue
	err := json.Unmarshal(content, &q)
	ascends := q.Name.Compare(r.queue.Name) > 0
	possible := q.Covered >= 0 && q.Sizes.Log > 0 && q.Sizes.Log <= math.MaxInt32
	if err != nil || !ascends || !possible {
		return failedTransfer("invalid queue %q", content)
	}
	r.queue, r.end = q, 0
	return r.onQueue()
}

func (r *receiver) add(raw []byte, tagsCode int64) error {
	name := r.queue.Name
	record, err := commitlog.Decode(raw)
	continues := err == nil && string(record.Topic) == name.Topic && record.QueueID == name.QueueID && record.QueueOffset >= r.end
	keyless := continues && compactlog.Key(&record) == nil && record.Check() == nil // only a damaged record may lack its key
	if !continues || keyless {
		return failedTransfer("a record does not continue queue %s at offset %d", name, r.end)
	}
	r.end = record.QueueOffset + 1
	return r.onRecord(&record, raw, tagsCode)
}
