package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/resend"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// importSend holds the flags of an import into brokers.
type importSend struct {
	network
	broker, group                        string
	cursor                               cursorFile
	rate                                 float64
	timeout                              time.Duration
	anyQueue, keepGoing, delayed, stream bool
	queues                               int32
}

// sendFlags adds the flags that import and resend share.
func (s *importSend) sendFlags(cmd *cobra.Command) {
	s.network.flags(cmd)
	f := cmd.Flags()
	n := f.Lookup("namesrv")
	n.Usage, n.DefValue, s.namesrv = "send to the brokers of these name servers, HOST:PORT;…", "", ""
	f.StringVar(&s.broker, "broker", "", "send to the broker of this name (default: the first one that has the queue)")
	f.Float64Var(&s.rate, "rate", 0, "maximum messages per second (0: no limit)")
	f.DurationVar(&s.timeout, "timeout", 3*time.Second, "timeout of one send")
	f.BoolVar(&s.keepGoing, "keep-going", false, "skip records that no broker accepts")
}

func (s *importSend) flags(cmd *cobra.Command) {
	s.sendFlags(cmd)
	f := cmd.Flags()
	f.StringVarP(&s.group, "group", "g", "storectl", "the producer group")
	f.StringVar((*string)(&s.cursor), "cursor", "", "file that records what was sent, so that the next call can resume")
	f.BoolVar(&s.stream, "stream", false, "send records as they are read, without sorting them in a temporary file")
	f.BoolVar(&s.anyQueue, "any-queue", false, "use another queue if the topic lacks a message's queue")
	f.BoolVar(&s.delayed, "delayed", false, "also send the records of the schedule topic, restarting their delay")
	f.Int32Var(&s.queues, "queues", 8, "number of queues for a new topic, up to the broker's limit")
}

// check refuses a mix of flags for a new store and flags for brokers.
func (s *importSend) check(cmd *cobra.Command) error {
	f := cmd.Flags()
	wrong, why := []string{
		"broker", "group", "cursor", "stream", "rate", "timeout", "any-queue", "keep-going", "delayed", "queues", "access-key", "secret-key",
		"tls-trust",
	}, "is for brokers and needs --namesrv"
	if f.Changed("namesrv") {
		wrong, why = []string{
			"segment-size", "queue-segment-size", "state-segment-size", "redo-segment-size", "index-slots", "index-entries", "max-message-size", "dialect",
		}, "is for a new store and cannot be used with --namesrv"
	}
	for _, name := range wrong {
		if f.Changed(name) {
			return fmt.Errorf("--%s %s", name, why)
		}
	}
	if s.rate < 0 || s.queues < 1 {
		return errors.New("--rate must not be negative, and --queues must be at least 1")
	}
	return nil
}

// brokerImport is one import into brokers.
type brokerImport struct {
	*importSend
	app     *app
	p       *producer.Producer
	began   time.Time
	paced   atomic.Int64 // sends started
	done    importCursor
	skipped map[string]int64 // skipped records, by reason
	unsafe  atomic.Int64     // messages stored without a confirmed flush or replication

	mu     sync.Mutex // guards failed and the program's output
	failed int64
}

// toBrokers sends an export to brokers.
func (a *app) toBrokers(ctx context.Context, s *importSend, in io.Reader) (err error) {
	i := &brokerImport{importSend: s, app: a, skipped: make(map[string]int64)}
	if err := i.done.load(s.cursor); err != nil {
		return err
	}
	records := transfer.Read(in)
	if i.done.Sorted > 0 || !s.stream && !i.done.countsInInputOrder() {
		spool, spoolErr := transfer.NewSpool(ctx, in, "")
		if spoolErr != nil {
			return errors.Join(spoolErr, errNothingImported)
		}
		defer func() { err = errors.Join(err, spool.Close()) }()
		if err := i.done.matchSorted(spool); err != nil {
			return err
		}
		a.reportSkipped(spool)
		if topics := spool.Compacted(); len(topics) > 0 {
			a.remark("these topics were compacted, and import does not set cleanup.policy on the brokers: " + strings.Join(topics, ", "))
		}
		records = spool.All()
	}
	p, stop, err := s.startProducer(ctx)
	if err != nil {
		return err
	}
	i.p, i.began = p, time.Now()
	return errors.Join(i.run(ctx, records), i.printTotals(), stop())
}

// startProducer starts a producer for stored messages. The caller calls stop.
func (s *importSend) startProducer(ctx context.Context) (p *producer.Producer, stop func() error, err error) {
	p, err = producer.New(&producer.Options{
		Group: s.group, ClientOptions: s.options(), SendTimeout: s.timeout, RetrySameQueue: true, KeepBorn: true,
		MaxMessageSize: transfer.MaxRecord, DefaultTopicQueues: s.queues,
	})
	if err != nil {
		return nil, nil, err
	}
	return p, func() error {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout+time.Second)
		defer cancel()
		return p.Shutdown(end)
	}, p.Start(ctx)
}

// Records are sent in chunks, limited by count and by bytes. Up to importQueues queues are sent concurrently.
const (
	importChunk      = 256
	importChunkBytes = 16 << 20
	importQueues     = 32
)

// outgoing is a record on its way to a broker.
type outgoing struct {
	number int64 // in sending order, from 0
	name   string
	queue  int32
	msg    *message.Message
}

// run reads the input and sends it, a chunk at a time.
func (i *brokerImport) run(ctx context.Context, records iter.Seq2[*transfer.Record, error]) error {
	var chunk []outgoing
	n, size := int64(0), 0
	for r, err := range records {
		var o *outgoing
		if err == nil && n == 0 {
			err = i.done.matchFirst(r)
		}
		if err == nil && !i.done.has(n) {
			o, err = i.prepare(n, r)
		}
		if err != nil {
			return errors.Join(i.send(ctx, chunk, n), err)
		}
		n++
		if o != nil {
			chunk = append(chunk, *o)
			size += int(r.Size)
		}
		if len(chunk) == importChunk || size >= importChunkBytes {
			if err := i.send(ctx, chunk, n); err != nil {
				return err
			}
			chunk, size = chunk[:0], 0
		}
	}
	if n < i.done.Records {
		return fmt.Errorf("%d records were sent, but the input has only %d: %w", i.done.Records, n, errOtherInput)
	}
	return i.send(ctx, chunk, n)
}

// prepare converts record n to a message. It returns nil for a record that is skipped.
func (i *brokerImport) prepare(n int64, r *transfer.Record) (o *outgoing, err error) {
	o = &outgoing{number: n, name: fmt.Sprintf("record %d (%s)", r.Number+1, beyond.Describe(&r.Record))}
	why := ""
	if o.msg, o.queue, why = i.message(r); why != "" {
		i.skipped[why]++
		return nil, nil
	}
	if o.msg.Body, err = inspect.PlainBody(&r.Record); err != nil {
		return nil, i.refuse(o, err)
	}
	if !utf8.Valid(r.Properties) {
		i.app.missing(fmt.Errorf("%s: its properties are not UTF-8, so the broker gets U+FFFD for those bytes; import into a directory keeps them", o.name))
	}
	o.msg.Body = slices.Clone(o.msg.Body) // the next record reuses the buffer
	return o, nil
}

// refuse handles a record that cannot be sent. It returns an error unless --keep-going is set.
func (i *brokerImport) refuse(o *outgoing, err error) error {
	err = fmt.Errorf("%s: %w", o.name, err)
	if !i.keepGoing {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.failed++
	i.app.missing(err)
	return nil
}

// send sends a chunk and advances the cursor to record next.
func (i *brokerImport) send(ctx context.Context, chunk []outgoing, next int64) error {
	byQueue := make(map[string][]*outgoing)
	for k := range chunk {
		o := &chunk[k]
		q := o.msg.Topic + "/" + strconv.Itoa(int(o.queue))
		byQueue[q] = append(byQueue[q], o)
	}
	var all sync.WaitGroup
	slots, failed := make(chan struct{}, importQueues), make(chan error, len(byQueue))
	for _, queue := range byQueue {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			failed <- i.sendInOrder(ctx, queue)
		})
	}
	all.Wait()
	close(failed)
	var err error
	for e := range failed { // keep one error: after Ctrl-C they are all the same
		err = cmp.Or(err, e)
	}
	if err == nil {
		i.done.through(next)
	}
	return errors.Join(err, i.done.save(i.cursor))
}

// sendInOrder sends the messages of one queue one by one, up to the first that fails.
func (i *brokerImport) sendInOrder(ctx context.Context, queue []*outgoing) error {
	for _, o := range queue {
		if err := pace(ctx, i.began, int(i.paced.Add(1)-1), i.rate); err != nil {
			return err
		}
		// Finish a started send even after Ctrl-C, or the next call would repeat it.
		r, err := i.p.SendSelect(context.WithoutCancel(ctx), o.msg, i.selectQueue, o.queue)
		if err != nil {
			if err := i.refuse(o, err); err != nil {
				return err
			}
			continue
		}
		if r.Status != producer.OK {
			i.unsafe.Add(1)
		}
		i.done.add(o.number)
	}
	return nil
}

// selectQueue selects the queue whose id is arg, on the named broker or on the first broker that has it.
func (s *importSend) selectQueue(queues []producer.Queue, m *message.Message, arg any) (producer.Queue, error) {
	var brokers []producer.Queue
	for _, q := range queues {
		if s.broker != "" && q.BrokerName != s.broker {
			continue
		}
		if q.QueueID == arg.(int32) {
			return q, nil
		}
		brokers = append(brokers, q)
	}
	switch {
	case len(brokers) == 0:
		return producer.Queue{}, fmt.Errorf("topic %s has no writable queue on broker %s", m.Topic, cmp.Or(s.broker, "(any)"))
	case s.anyQueue:
		return brokers[int(max(arg.(int32), 0))%len(brokers)], nil
	}
	return producer.Queue{}, fmt.Errorf("topic %s has no queue %d, only %d queues: add queues to the topic, or use --any-queue", m.Topic, arg, len(brokers))
}

func (a *app) reportUnsafe(n int64) {
	if n > 0 {
		a.missing(fmt.Errorf("%d messages were stored, but the broker could not confirm their flush or replication in time", n))
	}
}

// printTotals prints the totals.
func (i *brokerImport) printTotals() error {
	a := i.app
	stats, took, left := i.p.Stats(), time.Since(i.began), int64(0)
	for _, n := range i.skipped {
		left += n
	}
	a.reportUnsafe(i.unsafe.Load())
	err := a.table(column{"SENT", -9}, column{"FAILED", -7}, column{"LEFT OUT", -9}, column{"SECONDS", -8}).row(struct {
		Sent    int64            `json:"sent"`
		Failed  int64            `json:"failed"`
		LeftOut map[string]int64 `json:"leftOut"`
		Unsafe  int64            `json:"unsafe"`
		Seconds float64          `json:"seconds"`
	}{stats.Sent, i.failed, i.skipped, i.unsafe.Load(), took.Seconds()}, stats.Sent, i.failed, left, fmt.Sprintf("%.2f", took.Seconds()))
	if err != nil || a.json {
		return err
	}
	for _, why := range slices.Sorted(maps.Keys(i.skipped)) {
		fmt.Fprintf(a.out, "left out: %d of %s\n", i.skipped[why], why)
	}
	return nil
}

// The reasons for skipping a record. They are keys in the JSON output.
const (
	ofSystem   = "a topic of the broker's own"
	ofCatalog  = "values, trims or deleted topics, which only import DIR keeps"
	ofPrepared = "a transaction that is not committed"
	ofReply    = "replies"
	ofBatch    = "batches of 5.x"
)

// message returns the message, without its body, and the queue for a record. A non-empty why is the reason to skip it.
func (i *brokerImport) message(r *transfer.Record) (m *message.Message, queue int32, why string) {
	m = &message.Message{Topic: string(r.Topic), Flag: r.Flag, BornTimestamp: r.BornTimestamp, Properties: message.Properties(r.Properties)}
	queue = r.QueueID
	level := m.Property(message.PropertyDelay)
	if m.Topic == systopic.Schedule && i.delayed {
		id, err := strconv.ParseInt(m.Property(message.PropertyRealQueueID), 10, 32)
		if topic := m.Property(message.PropertyRealTopic); topic != "" && err == nil {
			m.Topic, queue = topic, int32(id)
		}
	} else {
		level = ""
	}
	timer, waits := r.WaitingTimer()
	if waits && len(timer.Topic) > 0 {
		m.Topic, queue = string(timer.Topic), timer.QueueID
	}
	switch {
	case m.Topic == systopic.Catalog:
		return m, queue, ofCatalog
	case systopic.BrokerOnly(m.Topic), m.Topic == systopic.AutoCreate, strings.HasPrefix(m.Topic, systopic.SystemPrefix):
		return m, queue, ofSystem
	case !r.SysFlag.Queued():
		return m, queue, ofPrepared
	case m.Property(message.PropertyMessageType) == "reply":
		return m, queue, ofReply
	case r.SysFlag.Has(message.FlagInnerBatch):
		return m, queue, ofBatch
	}
	m.Properties = resend.WithoutWaits(m.Properties)
	set := func(name, value string) { m.Properties, _ = m.Properties.Set(name, value) } // these values hold no separators
	if waits {
		set(message.PropertyTimerDeliverMillis, strconv.FormatInt(timer.Due, 10))
	}
	if level != "" {
		set(message.PropertyDelay, level)
	}
	if m.Property(message.PropertyUniqueKey) == "" && !r.Archived() {
		set(message.PropertyUniqueKey, r.ID())
	}
	if strings.HasPrefix(m.Topic, systopic.RetryPrefix) {
		set(message.PropertyReconsumeTime, strconv.Itoa(int(r.ReconsumeTimes)))
	}
	return m, queue, ""
}
