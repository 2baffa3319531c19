package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/internal/tool/pipeline"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// Sender sends the records of an export to brokers, in order within each queue. It serves one run.
type Sender struct {
	Producer  *producer.Producer
	Route     Route
	Rate      float64                 // messages per second; 0 means no limit
	KeepGoing bool                    // report a record that cannot be sent, instead of stopping
	Cursor    *SendCursor             // where to resume; the run advances it
	Save      func(*SendCursor) error // stores the cursor after each chunk
	Warn      func(error)             // receives skipped and changed records, one call at a time
	Remark    func(string)            // receives remarks about repeats, never at the same time as Warn
	// RestartDelays sends a delayed message with its level, instead of its due time.
	RestartDelays bool

	pipe    *pipeline.Sender
	began   time.Time
	paced   atomic.Int64     // sends started
	skipped map[string]int64 // skipped records, by reason
	sent    atomic.Int64     // messages stored
	unsafe  atomic.Int64     // those stored without a confirmed flush or replication

	transactions openTransactions
	restarted    int64           // delays
	timed        map[string]bool // by topic: whether its brokers have timers

	mu     sync.Mutex // guards failed and the calls of Warn and Remark
	failed int64
}

// SendTotals is the result of a [Sender].
type SendTotals struct {
	Sent    int64            `json:"sent"`
	Failed  int64            `json:"failed"`  // includes what is left out although it matters, such as open transactions
	LeftOut map[string]int64 `json:"leftOut"` // by reason
	Unsafe  int64            `json:"unsafe"`  // stored without a confirmed flush or replication
	Seconds float64          `json:"seconds"`
}

// Run sends the records that the cursor lacks. The totals are valid after an error too.
func (s *Sender) Run(ctx context.Context, records iter.Seq2[*Record, error]) (SendTotals, error) {
	s.began, s.skipped, s.timed = time.Now(), map[string]int64{}, map[string]bool{}
	s.pipe = &pipeline.Sender{Producer: s.Producer, Select: s.Route.Select, Pace: s.pace, Repeats: s.remark}
	s.transactions = openTransactions{halves: halves.NewSet(), prepared: preparedSet{}}
	s.Cursor.resume()
	err := s.sendChunks(ctx, records)
	for _, why := range [...]string{ofValues, ofBatch, ofTimer, ofUnknown} {
		s.reportUnsent(why, s.skipped[why])
	}
	if err == nil { // otherwise the outcomes may follow
		s.reportUnsent("open transactions, which only import DIR keeps", s.transactions.count())
	}
	if s.restarted > 0 && !s.RestartDelays {
		s.Remark(fmt.Sprintf("delayed messages that begin their delay again, because RocketMQ 3 and 4 have no timers: %d", s.restarted))
	}
	return SendTotals{s.sent.Load(), s.failed, s.skipped, s.unsafe.Load(), time.Since(s.began).Seconds()}, err
}

// reportUnsent counts n records as failed, because the source needs them and no broker can take them.
func (s *Sender) reportUnsent(what string, n int64) {
	if n > 0 {
		s.failed += n
		s.Warn(fmt.Errorf("not sent: %d of %s", n, what))
	}
}

// Records are sent in chunks, limited by count and by bytes. Up to maxSendingQueues queues are sent concurrently.
const (
	chunkRecords     = 256
	chunkBytes       = 16 << 20
	maxSendingQueues = 32
)

// outgoing is a record on its way to a broker.
type outgoing struct {
	number int64 // in sending order, from 0
	last   bool  // no other message of its record follows
	name   string
	msg    *message.Message
}

// sendChunks reads the input and sends it, a chunk at a time.
func (s *Sender) sendChunks(ctx context.Context, records iter.Seq2[*Record, error]) error {
	var chunk []outgoing
	n, size := int64(0), 0
	for r, err := range records {
		var messages []outgoing
		if err == nil && n == 0 {
			err = s.Cursor.matchFirst(r)
		}
		if err == nil {
			s.transactions.add(&r.Record)
		}
		if err == nil && !s.Cursor.has(n) {
			messages, err = s.prepareAll(ctx, n, r)
		}
		if err != nil {
			return errors.Join(s.send(ctx, chunk, n), err)
		}
		n++
		for _, o := range messages {
			chunk = append(chunk, o)
			size += len(o.msg.Body) + len(o.msg.Properties)
		}
		if len(chunk) >= chunkRecords || size >= chunkBytes {
			if err := s.send(ctx, chunk, n); err != nil {
				return err
			}
			chunk, size = chunk[:0], 0
		}
	}
	if n < s.Cursor.Records {
		return fmt.Errorf("%d records were sent, but the input has only %d: %w", s.Cursor.Records, n, errOtherCursor)
	}
	return s.send(ctx, chunk, n)
}

// prepareAll converts record n to its messages. Only a batch record of 5.x has several.
func (s *Sender) prepareAll(ctx context.Context, n int64, r *Record) (messages []outgoing, _ error) {
	parts := []Record{*r}
	if r.SysFlag.Has(message.FlagInnerBatch) {
		parts = unpack(r)
	}
	for i := range parts {
		o, err := s.prepare(ctx, n, &parts[i])
		if err != nil {
			return nil, err
		}
		if o != nil {
			o.last = i == len(parts)-1
			messages = append(messages, *o)
		}
	}
	return messages, nil
}

// prepare converts record n to a message. It returns nil for a record that is skipped.
func (s *Sender) prepare(ctx context.Context, n int64, r *Record) (o *outgoing, err error) {
	o = &outgoing{number: n, name: fmt.Sprintf("record %d (%s)", r.Number+1, archived.Describe(&r.Record))}
	m, queue, why := MessageOf(r)
	o.msg, m.QueueID = m, queue
	if why != "" {
		s.skipped[why]++
		return nil, nil
	}
	keeps, err := s.keepWait(ctx, r, m)
	if err != nil {
		return nil, s.refuse(o, err)
	}
	if !keeps {
		s.skipped[ofTimer]++
		return nil, nil
	}
	if o.msg.Body, err = plainBody(&r.Record); err != nil {
		return nil, s.refuse(o, fmt.Errorf("%w: %s: %w", read.ErrBody, r.SysFlag.Compression(), err))
	}
	if !utf8.Valid(r.Properties) {
		s.Warn(fmt.Errorf("%s: its properties are not UTF-8, so the broker gets U+FFFD for those bytes; import into a directory keeps them", o.name))
	}
	o.msg.Body = slices.Clone(o.msg.Body) // the next record reuses the buffer
	return o, nil
}

// refuse handles a record that cannot be sent. It returns an error unless KeepGoing is set.
func (s *Sender) refuse(o *outgoing, err error) error {
	err = fmt.Errorf("%s: %w", o.name, err)
	if !s.KeepGoing {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed++
	s.Warn(err)
	return nil
}

// send sends a chunk and advances the cursor to record next.
func (s *Sender) send(ctx context.Context, chunk []outgoing, next int64) error {
	byQueue := make(map[names.Queue][]*outgoing)
	for k := range chunk {
		o := &chunk[k]
		q := names.Queue{Topic: o.msg.Topic, ID: o.msg.QueueID}
		byQueue[q] = append(byQueue[q], o)
	}
	var all sync.WaitGroup
	slots, errs := make(chan struct{}, maxSendingQueues), make([]error, len(byQueue))
	for i, queue := range slices.Collect(maps.Values(byQueue)) {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			errs[i] = s.sendInOrder(ctx, queue)
		})
	}
	all.Wait()
	err := cmp.Or(errs...) // keep one error: after Ctrl-C they are all the same
	if err == nil {
		s.Cursor.through(next)
	}
	return errors.Join(err, s.Cursor.save(s.Save)) // after a failure, it lists the records that were sent
}

// sendInOrder sends the messages of one queue, up to the first that fails.
func (s *Sender) sendInOrder(ctx context.Context, queue []*outgoing) error {
	list := make([]*message.Message, len(queue))
	for i, o := range queue {
		list[i] = o.msg
	}
	return s.pipe.Send(ctx, list, func(i int, outcome *pipeline.Outcome) error {
		o := queue[i]
		if outcome.Err != nil {
			return s.refuse(o, outcome.Err)
		}
		s.sent.Add(1)
		if outcome.Status != producer.OK {
			s.unsafe.Add(1)
		}
		if o.last {
			s.Cursor.add(o.number)
		}
		return nil
	})
}

func (s *Sender) pace(ctx context.Context) error {
	n := s.paced.Add(1) - 1
	return Pace(ctx, s.began, int(n), s.Rate)
}

func (s *Sender) remark(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Remark(text)
}
