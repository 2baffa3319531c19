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
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

const (
	// maxBatch limits the records of a batch, in bytes. RocketMQ drops a batch that exceeds a segment of its log.
	maxBatch = 128 << 10
	// recordOverhead bounds what a record adds to a message's body, topic and properties.
	recordOverhead = 256
	// compressedFrom is the size from which the producer compresses a body, which it does not do in a batch.
	compressedFrom = 4096
	// batchShare limits a batch to that fraction of the messages so far, so that a short file also spreads over the queues.
	batchShare = 32
	// readAhead is the number of short lines that may wait for the sender.
	readAhead = 512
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
		if err := s.checkFile(ctx, f, info.Size()); err != nil {
			return nil, errors.Join(fmt.Errorf("--file %s: %w; nothing was sent", s.file, err), f.Close())
		}
	}
	return f, nil
}

func (s *sending) checkFile(ctx context.Context, f io.ReaderAt, size int64) error {
	for _, err := range linefile.Read(io.NewSectionReader(f, 0, math.MaxInt64), s.fromLine) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return linefile.CheckForm(f, size)
}

// lineSender sends lines in their order. It has one request in flight, so after a failure all earlier lines are stored, and
// no later ones. Lines that are ready together share a request.
type lineSender struct {
	*sending
	producer *producer.Producer
	template *message.Message
	bar      *progressbar.ProgressBar
	began    time.Time

	batches      bool
	lastAlone    time.Time
	lastQueue    producer.Queue
	waiting      []*message.Message
	waitingBytes int
	sent, failed int64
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
	l := &lineSender{sending: s, producer: p, template: template, bar: sendBar(a, s), began: time.Now()}
	// Brokers act on their own properties, whose names have "_", only in a single message.
	l.batches = s.rate == 0 && !s.trace && !names.OfGroup([]byte(s.topic)) && !names.IsSystem(s.topic)
	for name := range template.Properties.All() {
		l.batches = l.batches && !strings.Contains(name, "_")
	}
	if err = l.run(ctx, in); err != nil {
		err = l.withContinuation(err)
	}
	_ = l.bar.Finish()
	stats := p.Stats()
	stats.Sent, stats.Failed = l.sent, l.failed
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
		for range 1 + len(line.Text)/maxBatch {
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

// add puts a body --count times into the next request. It sends that request whenever it is full.
func (l *lineSender) add(ctx context.Context, body string) error {
	m := *l.template
	m.Body = []byte(body)
	size := recordOverhead + len(m.Topic) + len(m.Properties) + len(body)
	if len(body) >= compressedFrom || !l.batches {
		size = maxBatch
	}
	for i := 0; i < l.count && body != ""; i++ {
		if l.waitingBytes+size > maxBatch || int64(len(l.waiting)) > l.sent/batchShare {
			if err := l.flush(ctx); err != nil {
				return err
			}
		}
		l.waiting, l.waitingBytes = append(l.waiting, &m), l.waitingBytes+size
	}
	return nil
}

// flush sends the waiting messages. Once a batch is refused, messages go singly, so that the bad one fails alone.
func (l *lineSender) flush(ctx context.Context) error {
	for rest := l.waiting; len(rest) > 0; {
		if err := transfer.Pace(ctx, l.began, int(l.sent), l.rate); err != nil {
			return err
		}
		n := 1
		if l.batches && time.Since(l.lastAlone) < aloneEvery {
			n = len(rest)
		}
		switch result, err := l.request(context.WithoutCancel(ctx), rest[:n]); { // a signal must not leave the outcome open
		case err == nil:
			if n == 1 {
				l.lastAlone = time.Now()
			}
			l.sent, l.lastQueue, rest = l.sent+int64(n), result.Queue, rest[n:]
			_ = l.bar.Add(n) // a drawing error does not matter
		case n > 1 && !mayBeStored(err):
			l.batches = false
		default:
			l.failed = int64(n)
			return err
		}
	}
	l.waiting, l.waitingBytes = l.waiting[:0], 0
	return nil
}

func (l *lineSender) request(ctx context.Context, list []*message.Message) (producer.Result, error) {
	switch {
	case len(list) == 1:
		return l.sendOne(ctx, l.producer, list[0])
	case l.queue == -1:
		return l.producer.SendBatch(ctx, list)
	}
	return l.producer.SendBatchTo(ctx, list, l.lastQueue)
}

func mayBeStored(err error) bool {
	failure, ok := errors.AsType[*producer.SendError](err)
	return ok && failure.MayBeStored
}

// withContinuation adds the line at which to continue.
func (l *lineSender) withContinuation(err error) error {
	lineOf := func(message int64) int64 { return l.fromLine + message/int64(l.count) }
	next, doubt := lineOf(l.sent), ""
	if mayBeStored(err) || l.sent%int64(l.count) > 0 {
		doubt = fmt.Sprintf("; messages up to line %d may then be stored twice", lineOf(l.sent+max(l.failed-1, 0)))
	}
	return fmt.Errorf("--file %s: %w\ncontinue at line %d: repeat the command with --from-line %[3]d%s", l.file, err, next, doubt)
}
