package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/linefile"
	"github.com/rocketstore/rocketstore/internal/tool/pipeline"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

const (
	// maxBatch limits the records of a batch, in bytes. RocketMQ drops a batch that exceeds a segment of its log.
	maxBatch = 128 << 10
	// maxOurBatch is that limit for our broker, which refuses a batch that is too large. Each batch waits for a sync.
	maxOurBatch = 1 << 20
	// recordOverhead bounds what a record adds to a message's body, topic and properties.
	recordOverhead = 256
	// compressedFrom is the size from which the producer compresses a body, which it does not do in a batch.
	compressedFrom = 4096
	// batchShare limits a batch to that fraction of the messages so far, so that a short file also spreads over the queues.
	batchShare = 32
	// leastTogether is how many messages our broker gets for one wait. While batches must be smaller, they go through the pipeline.
	leastTogether = 256
	// readAhead is the number of short lines that may wait for the sender, and shortLine is their greatest size in bytes.
	readAhead = 4096
	shortLine = 16 << 10
	// aloneEvery is how often a message goes alone. RocketMQ 4.9 checks the right to a topic only for those.
	aloneEvery = 100 * time.Millisecond
)

// openFile opens --file. It reads a regular file through first, so that a bad line is found while nothing is sent.
func (s *sending) openFile(ctx context.Context, stdin io.Reader) (io.ReadCloser, error) {
	if s.file == "-" {
		return io.NopCloser(stdin), nil
	}
	f, err := os.Open(s.file)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && (info.Mode().IsRegular() || info.IsDir()) {
		if err := s.checkFile(ctx, f); err != nil {
			return nil, errors.Join(fmt.Errorf("--file %s: %w; nothing was sent", s.file, err), f.Close())
		}
	}
	return f, nil
}

func (s *sending) checkFile(ctx context.Context, f io.ReaderAt) error {
	for _, err := range linefile.Read(io.NewSectionReader(f, 0, math.MaxInt64), s.fromLine) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// lineSender sends lines in their order. Lines that are ready together share a batch, and one batch is in flight.
// Lines that no batch can hold go through a pipeline. After a failure, all earlier lines are stored.
type lineSender struct {
	*sending
	producer *producer.Producer
	template *message.Message
	bar      *progressbar.ProgressBar
	began    time.Time
	pipe     *pipeline.Sender

	batches      bool // no flag or refusal forbids them
	ours         bool // all brokers of the topic are ours
	singly       bool // the waiting messages cannot share a batch
	lastAlone    time.Time
	lastQueue    producer.Queue
	waiting      []*message.Message
	waitingBytes int
	paced        int
	sent, failed int64
	unconfirmed  int64 // among sent
	doubtful     bool  // the failed messages may be stored
}

func newLineSender(s *sending, p *producer.Producer, template *message.Message, bar *progressbar.ProgressBar) *lineSender {
	l := &lineSender{sending: s, producer: p, template: template, bar: bar, began: time.Now()}
	l.pipe = &pipeline.Sender{Producer: p, Pace: l.pace}
	if s.queue != -1 {
		l.pipe.Select = s.selectQueue
	}
	// Brokers act on their own properties, whose names have "_", only in a single message.
	l.batches = s.rate == 0 && !s.trace && !names.OfGroup([]byte(s.topic)) && !names.IsSystem(s.topic)
	for name := range template.Properties.All() {
		l.batches = l.batches && !strings.Contains(name, "_")
	}
	return l
}

func sendFile(ctx context.Context, a *cli.App, p *producer.Producer, s *sending, stdin io.Reader) error {
	template, err := s.message("")
	if err != nil {
		return err
	}
	in, err := s.openFile(ctx, stdin)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read-only
	l := newLineSender(s, p, template, sendBar(a, s))
	l.pipe.Repeats = a.Remark
	if err = l.run(ctx, in); err != nil {
		err = l.withContinuation(err)
	}
	_ = l.bar.Finish()
	stats := p.Stats()
	stats.Sent, stats.Failed, stats.NotStored = l.sent, l.failed, l.unconfirmed
	return errors.Join(err, sentSummary(a, stats, time.Since(l.began)))
}

func (l *lineSender) run(ctx context.Context, in io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	bodies := make(chan string, readAhead)
	var unread error
	go func() {
		defer close(bodies)
		unread = l.read(ctx, in, bodies)
	}()
	for body := range bodies {
		err := l.add(ctx, body)
		if err == nil && len(bodies) == 0 {
			err = l.flush(ctx)
		}
		if err != nil {
			return err
		}
	}
	return unread
}

// read passes on the lines. Empty texts follow a long one and take up room for it, which bounds the memory.
func (l *lineSender) read(ctx context.Context, in io.Reader, bodies chan<- string) error {
	in, release := cli.Interruptible(ctx, in)
	defer release()
	for line, err := range linefile.Read(in, l.fromLine) {
		if err != nil {
			return err
		}
		for range 1 + len(line.Text)/shortLine {
			select {
			case bodies <- line.Text:
				line.Text = ""
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// add puts a body --count times among the waiting messages. It sends those whenever there are enough.
func (l *lineSender) add(ctx context.Context, body string) error {
	m := *l.template
	m.Body = []byte(body)
	size := recordOverhead + len(m.Topic) + len(m.Properties) + len(body)
	singly := len(body) >= compressedFrom
	for i := 0; i < l.count && body != ""; i++ {
		endsBatches := singly != l.singly && !l.ours // RocketMQ gets single messages one at a time, so short lines stay apart
		if l.isFull(size) || endsBatches {
			if err := l.flush(ctx); err != nil {
				return err
			}
		}
		l.waiting, l.waitingBytes = append(l.waiting, &m), l.waitingBytes+size
		l.singly = l.singly || singly
	}
	return nil
}

// isFull reports whether the waiting messages must leave before one of a size joins them.
func (l *lineSender) isFull(size int) bool {
	mostBytes, most := maxBatch, l.mostInBatch()
	if l.ours {
		mostBytes, most = maxOurBatch, max(most, leastTogether)
	}
	return l.waitingBytes+size > mostBytes || len(l.waiting) >= most
}

func (l *lineSender) mostInBatch() int { return 1 + int(l.sent/batchShare) }

// flush sends the waiting messages. Once a batch is refused, messages go singly, so that the bad one fails alone.
func (l *lineSender) flush(ctx context.Context) error {
	for rest := l.waiting; len(rest) > 0; {
		before := l.sent
		var err error
		switch {
		case l.singly, !l.batches, len(rest) == 1, len(rest) > l.mostInBatch():
			err = l.sendSingly(ctx, rest)
		case !l.ours && time.Since(l.lastAlone) >= aloneEvery:
			err = l.sendSingly(ctx, rest[:1])
		default:
			err = l.sendBatch(ctx, rest)
		}
		if err != nil {
			return err
		}
		rest = rest[l.sent-before:]
	}
	l.waiting, l.waitingBytes, l.singly = l.waiting[:0], 0, false
	l.ours = pipeline.KeepsOrder(l.producer, l.topic)
	return nil
}

func (l *lineSender) sendSingly(ctx context.Context, list []*message.Message) error {
	return l.pipe.Send(ctx, list, func(_ int, o *pipeline.Outcome) error {
		l.lastAlone = time.Now()
		return l.record(1, o)
	})
}

func (l *lineSender) sendBatch(ctx context.Context, list []*message.Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a signal must not leave the outcome open
	var o pipeline.Outcome
	if l.queue == -1 {
		o = pipeline.OutcomeOf(l.producer.SendBatch(ctx, list))
	} else {
		o = pipeline.OutcomeOf(l.producer.SendBatchTo(ctx, list, l.lastQueue))
	}
	if !o.MayBeStored() {
		l.batches = false
		return nil
	}
	return l.record(len(list), &o)
}

// record counts the outcome of n messages, and returns its error.
func (l *lineSender) record(n int, o *pipeline.Outcome) error {
	if o.Err != nil {
		l.failed, l.doubtful = int64(n), o.MayBeStored()
		return o.Err
	}
	l.sent, l.lastQueue = l.sent+int64(n), o.Queue
	if o.Status != producer.OK {
		l.unconfirmed += int64(n)
	}
	_ = l.bar.Add(n) // a drawing error does not matter
	return nil
}

// pace applies --rate.
func (l *lineSender) pace(ctx context.Context) error {
	l.paced++
	return transfer.Pace(ctx, l.began, l.paced-1, l.rate)
}

// withContinuation adds the line at which to continue.
func (l *lineSender) withContinuation(err error) error {
	lineOf := func(message int64) int64 { return l.fromLine + message/int64(l.count) }
	next, doubt := lineOf(l.sent), ""
	if l.doubtful || l.sent%int64(l.count) > 0 {
		doubt = fmt.Sprintf("; messages up to line %d may then be stored twice", lineOf(l.sent+max(l.failed-1, 0)))
	}
	return fmt.Errorf("--file %s: %w\ncontinue at line %d: repeat the command with --from-line %[3]d%s", l.file, err, next, doubt)
}
