package operate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// sending holds the flags of send.
type sending struct {
	flags.Network
	topic, key, tag, group, file string
	headers                      headerFlag
	delay, count, queue          int
	fromLine                     int64
	rate                         float64
	timeout                      time.Duration
	trace, quiet                 bool
}

func sendVerb(a *cli.App) *cobra.Command {
	var s sending
	cmd := &cobra.Command{
		Use:   "send -t TOPIC [BODY]",
		Short: "Send messages to brokers",
		Long: `Send a message to a broker of the topic and print where it was stored.

--count repeats each message. A summary then shows how many were stored and how long that took. The
exit status is 2 if any message was not stored. It is 1 if a broker has stored a message without
confirming its flush or replication. Such a message counts as sent.

With --file, each line is a message, and each queue gets its lines in their order. Add --queue for
one order of all lines. The text may have CRLF, a byte order mark, UTF-16 with such a mark, and
blank lines at its end. Any other empty line is an error, and so is a zero byte. A regular file is
checked before anything is sent; standard input and pipes are sent as they arrive. After a failure
or Ctrl-C, send names the line at which to continue with --from-line.

In a compacted topic, always send a key to the same --queue. An empty BODY deletes the key there.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (s.file == "") == (len(args) == 0) {
				return errors.New("give either a BODY or --file")
			}
			if s.count < 1 || s.rate < 0 {
				return errors.New("--count must be at least 1, and --rate must not be negative")
			}
			if s.fromLine < 1 || s.fromLine > 1 && s.file == "" {
				return errors.New("--from-line needs --file, whose first line is 1")
			}
			return sendAll(cmd.Context(), a, &s, cmd.InOrStdin(), args)
		},
	}
	s.AddTo(cmd)
	s.headers.add(cmd)
	f := cmd.Flags()
	f.StringVarP(&s.topic, "topic", "t", "", "topic of the messages")
	f.StringVarP(&s.key, "key", "k", "", "message key")
	f.StringVar(&s.tag, "tag", "", "message tag")
	f.StringVarP(&s.group, "group", "g", "storectl", "the producer group")
	f.StringVar(&s.file, "file", "", "send each line of this file, or of standard input for -")
	f.Int64Var(&s.fromLine, "from-line", 1, "begin at this line of --file")
	f.IntVar(&s.delay, "delay", 0, "delay level")
	f.IntVar(&s.queue, "queue", -1, "send to this queue; with several brokers, count on in the order of their names (-1: any)")
	f.IntVar(&s.count, "count", 1, "number of times to send each message")
	f.Float64Var(&s.rate, "rate", 0, "maximum messages per second (0: no limit)")
	f.DurationVar(&s.timeout, "timeout", 3*time.Second, "timeout of one send")
	f.BoolVar(&s.trace, "trace", false, "record a message trace for each send")
	f.BoolVar(&s.quiet, "quiet", false, "hide the progress bar")
	_ = cmd.MarkFlagRequired("topic")
	return cmd
}

// message builds a message from a body and the flags.
func (s *sending) message(body string) (*message.Message, error) {
	m := &message.Message{Topic: s.topic, Body: []byte(body)}
	if !utf8.ValidString(s.key) || !utf8.ValidString(s.tag) {
		return nil, errors.New("--key and --tag must be UTF-8, because brokers change other bytes: convert them, for example with iconv")
	}
	var keys []string
	if s.key != "" {
		keys = []string{s.key}
	}
	s.headers.applyTo(m)
	m.SetDelayLevel(s.delay)
	return m, errors.Join(m.SetTag(s.tag), m.SetKeys(keys...))
}

func (s *sending) needsQueue(m *message.Message) bool { return s.queue != -1 || len(m.Body) == 0 }

// selectQueue applies --queue. It does not guess for a deletion, which would have no effect in another queue.
func (s *sending) selectQueue(queues []producer.Queue, _ *message.Message, _ any) (producer.Queue, error) {
	switch {
	case s.queue == -1 && len(queues) > 1:
		return producer.Queue{}, errors.New("an empty body deletes its key only in one queue: name that with --queue")
	case s.queue < -1 || s.queue >= len(queues):
		return producer.Queue{}, fmt.Errorf("--queue is %d, want 0 to %d", s.queue, len(queues)-1)
	}
	return queues[max(s.queue, 0)], nil
}

func (s *sending) sendOne(ctx context.Context, p *producer.Producer, m *message.Message) (producer.Result, error) {
	if s.needsQueue(m) {
		return p.SendSelect(ctx, m, s.selectQueue, nil)
	}
	return p.Send(ctx, m)
}

func sendAll(ctx context.Context, a *cli.App, s *sending, stdin io.Reader, args []string) (err error) {
	p, stop, err := s.StartProducer(ctx, producer.Options{Group: s.group, SendTimeout: s.timeout, Trace: s.trace})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if s.file != "" {
		return sendFile(ctx, a, p, s, stdin)
	}
	m, err := s.message(args[0])
	if err != nil {
		return err
	}
	if s.count > 1 {
		return sendMany(ctx, a, p, s, m)
	}
	r, err := s.sendOne(ctx, p, m)
	if errors.Is(err, producer.ErrUnconfirmed) {
		a.Missing(err)
	} else if err != nil {
		return err
	}
	return sentRow(a, r)
}

// sentRow prints where a message was stored.
func sentRow(a *cli.App, r producer.Result) error {
	return a.Table(cli.Left("STATUS", 20), cli.Left("BROKER", 12), cli.Right("QUEUE", 6), cli.Right("QOFFSET", 9),
		cli.Left("ID", 33), cli.Left("OFFSET ID", 32)).Row(struct {
		Status      string `json:"status"`
		Broker      string `json:"broker"`
		QueueID     int32  `json:"queueId"`
		QueueOffset int64  `json:"queueOffset"`
		MsgID       string `json:"msgId"`
		OffsetMsgID string `json:"offsetMsgId"`
	}{r.Status.String(), r.Queue.BrokerName, r.Queue.QueueID, r.QueueOffset, r.MessageID, r.OffsetID},
		r.Status, r.Queue.BrokerName, r.Queue.QueueID, r.QueueOffset, r.MessageID, r.OffsetID)
}

// maxSending bounds the sends in flight.
const maxSending = 256

// sendMany sends a message --count times, concurrently, and prints a summary.
func sendMany(ctx context.Context, a *cli.App, p *producer.Producer, s *sending, m *message.Message) error {
	bar := sendBar(a, s)
	slots := make(chan struct{}, maxSending)
	var once sync.Once
	var first error
	fail := func(err error) { once.Do(func() { first = err }) }
	began := time.Now()
	for n := range s.count {
		err := transfer.Pace(ctx, began, n, s.rate)
		if err != nil {
			fail(err)
			break
		}
		slots <- struct{}{}
		done := func(_ producer.Result, err error) {
			if err != nil && !errors.Is(err, producer.ErrUnconfirmed) { // the summary counts those
				fail(err)
			}
			_ = bar.Add(1) // a drawing error does not matter
			<-slots
		}
		if s.needsQueue(m) {
			err = p.AsyncSelect(ctx, m, s.selectQueue, nil, done)
		} else {
			err = p.Async(ctx, m, done)
		}
		if err != nil {
			fail(err)
			<-slots
			break
		}
	}
	for range maxSending { // wait for all callbacks
		slots <- struct{}{}
	}
	_ = bar.Finish()
	took := time.Since(began)
	stats := p.Stats()
	return errors.Join(first, sentSummary(a, stats, took))
}

func sentSummary(a *cli.App, stats producer.Stats, took time.Duration) error {
	a.Unconfirmed(stats.NotStored)
	rate := float64(stats.Sent) / max(took.Seconds(), 1e-6)
	p50, p99 := stats.Latency.Percentile(0.5), stats.Latency.Percentile(0.99)
	return a.Table(cli.Right("SENT", 9), cli.Right("FAILED", 7), cli.Right("UNCONFIRMED", 12), cli.Right("SECONDS", 8),
		cli.Right("PER SECOND", 11), cli.Right("P50", 9), cli.Right("P99", 9)).Row(struct {
		Sent      int64   `json:"sent"`
		Failed    int64   `json:"failed"`
		Unsafe    int64   `json:"unsafe"`
		Seconds   float64 `json:"seconds"`
		PerSecond float64 `json:"perSecond"`
		P50Micros int64   `json:"p50Micros"`
		P99Micros int64   `json:"p99Micros"`
	}{stats.Sent, stats.Failed, stats.NotStored, took.Seconds(), rate, p50.Microseconds(), p99.Microseconds()},
		stats.Sent, stats.Failed, stats.NotStored, fmt.Sprintf("%.2f", took.Seconds()), fmt.Sprintf("%.0f", rate), p50, p99)
}

// sendBar returns the progress bar. With --file the total is unknown.
func sendBar(a *cli.App, s *sending) *progressbar.ProgressBar {
	total := int64(s.count)
	if s.file != "" {
		total = -1
	}
	w := a.Err
	if s.quiet || a.JSON || !a.ErrTerminal {
		w = io.Discard
	}
	// The spinner turns with each update. With an interval, the library starts a goroutine that reads the bar without its lock.
	return progressbar.NewOptions64(total, progressbar.OptionSetWriter(w), progressbar.OptionSetDescription("sent"),
		progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionClearOnFinish(), progressbar.OptionSetSpinnerChangeInterval(0))
}
