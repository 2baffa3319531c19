package agreement

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// steps returns the steps of a history by their usage. A QUEUE is TOPIC or TOPIC/ID. A MESSAGE is BODY or KEY=BODY.
// A step that ends in "..." repeats for each further word.
func (p *player) steps() map[string]func(a []string) {
	return map[string]func(a []string){
		"put QUEUE MESSAGE...":       func(a []string) { p.put(p.message(a)) },
		"repeat QUEUE MESSAGE COUNT": p.repeat,
		"put-keyed QUEUE MESSAGE...": p.putKeyed,
		"light QUEUE,QUEUE":          func(a []string) { p.light = strings.Split(a[0], ",") }, // for all later messages

		"delay QUEUE MESSAGE TIME": p.delay,
		"only-level TIME": func(a []string) {
			check(p.store.Close(p.ctx))
			p.Options.DelayLevels = a[0]
			p.open(rocketstore.Checks{})
		},
		"timer QUEUE MESSAGE TIME": p.timer,
		"cancel MESSAGE...":        func(a []string) { check(p.store.CancelTimer(p.ctx, p.places[a[0]])) },

		"prepare QUEUE MESSAGE...": p.prepare,
		"commit MESSAGE...":        func(a []string) { p.end(a[0], true) },
		"rollback MESSAGE...":      func(a []string) { p.end(a[0], false) },
		"ask-producers":            p.askProducers,

		"offset QUEUE GROUP OFFSET": func(a []string) { q := p.reader(a); p.store.SetConsumerOffset(q.Topic, a[1], q.ID, number(a[2])) },
		"forget GROUP":              func(a []string) { p.store.ForgetConsumerOffsets(func(_, group string) bool { return group == a[0] }) },

		"batch":                      func([]string) { p.batch = p.store.NewBatch() },
		"+put QUEUE MESSAGE...":      func(a []string) { p.batch.Put(p.message(a)) },
		"+offset QUEUE GROUP OFFSET": func(a []string) { q := p.reader(a); p.batch.SetOffset(q.Topic, a[1], q.ID, number(a[2])) },
		"+id ID...":                  func(a []string) { p.batch.IfNew(a[0]); p.IDs = append(p.IDs, a[0]) },
		"+value KEY VALUE":           func(a []string) { p.batch.SetValue(a[0], []byte(a[1])) },
		"+unset KEY...":              func(a []string) { p.batch.DeleteValue(a[0]) },
		"+ack GROUP MESSAGE...":      func(a []string) { p.job(a).AckIn(p.batch) },
		"end":                        func([]string) { must(p.batch.Commit(p.ctx)) },

		"crew TOPIC GROUP":         func(a []string) { p.hire(a, workqueue.Options{}) },
		"ordered-crew TOPIC GROUP": func(a []string) { p.hire(a, workqueue.Options{Ordered: true}) },
		"keyed-crew TOPIC GROUP":   func(a []string) { p.hire(a, workqueue.Options{OrderByKey: true}) },
		"ranked-crew TOPIC GROUP":  func(a []string) { p.hire(a, workqueue.Options{Priority: true}) },
		"receive GROUP MESSAGE...": p.receive,
		"ack GROUP MESSAGE...":     func(a []string) { check(p.job(a).Ack(p.ctx)) },
		"reject GROUP MESSAGE...":  func(a []string) { check(p.job(a).Reject(p.ctx)) },
		"retry GROUP MESSAGE TIME": func(a []string) { check(p.job(a).Retry(p.ctx, duration(a[2]))) },

		"release GROUP MESSAGE...":           func(a []string) { check(p.job(a).Release(p.ctx)) },
		"send-back TOPIC GROUP MESSAGE TIME": p.sendBack,
		"reset TOPIC GROUP TIME": func(a []string) { // from now
			check(p.store.ConsumerGroup(a[1]).Reset(p.ctx, a[0], time.UnixMilli(p.now()).Add(duration(a[2]))))
		},
		"redrive TOPIC GROUP": func(a []string) { must(p.store.ConsumerGroup(a[1]).Redrive(p.ctx, a[0])) },
		"pause GROUP":         func(a []string) { check(p.store.ConsumerGroup(a[0]).Pause(p.ctx)) },
		"rate GROUP COUNT":    func(a []string) { check(p.store.ConsumerGroup(a[0]).SetRate(p.ctx, float64(number(a[1])))) },
		"delete-group GROUP":  p.deleteGroup,

		"trim QUEUE OFFSET": func(a []string) { q := p.queue(a[0]); check(p.store.Trim(p.ctx, q.Topic, q.ID, number(a[1]))) },
		"delete TOPIC":      func(a []string) { check(p.store.DeleteTopic(p.ctx, a[0])) },
		"compacted TOPIC":   func(a []string) { check(p.store.SetCompacted(p.queue(a[0]).Topic)) },
		"compact TOPIC":     func(a []string) { check(p.store.Compact(p.ctx, a[0])) },

		"wait TIME":              func(a []string) { p.skew.Add(duration(a[0]).Milliseconds()); time.Sleep(settling) },
		"fill":                   func([]string) { p.fill() },
		"put-last QUEUE MESSAGE": p.putLast,
		"expire":                 p.expire,
		"reopen":                 func([]string) { check(p.store.Close(p.ctx)); p.open(rocketstore.Checks{}) },
		"kill":                   func([]string) { check(p.store.Abandon()); p.open(rocketstore.Checks{}) },
		"save":                   func([]string) { check(p.store.Checkpoint(p.ctx)) },
		"lose PATH":              p.lose,
		"skip MESSAGE":           func(a []string) { p.skip(p.places[a[0]]) },
		"skip-last QUEUE":        p.skipLast,
		"cut-at MESSAGE":         func(a []string) { p.Cut = p.places[a[0]] },
		"take-back MESSAGE":      func(a []string) { p.takeBack(p.places[a[0]]) },
		"cut-here":               func([]string) { p.Cut = p.put(newMessage(names.Queue{Topic: "Cut"}, "here")) },
	}
}

// player runs a history, and fills in the subject of its trial.
type player struct {
	*trial
	fsys  *memfs.FS
	store *rocketstore.Store
	clock func() int64
	skew  atomic.Int64 // ms

	sent   int
	light  []string
	places map[string]int64 // physical offsets by label
	batch  *rocketstore.Batch
	queues map[string]*workqueue.Queue // by group
	jobs   map[string]*workqueue.Job   // by group and label
}

func newPlayer(x *trial) *player {
	p := &player{trial: x, fsys: memfs.New(), clock: running(time.Now().UnixMilli()), places: map[string]int64{}}
	p.open(rocketstore.Checks{})
	return p
}

func (p *player) now() int64 { return p.clock() + p.skew.Load() }

func (p *player) open(checks rocketstore.Checks) {
	o := p.Options
	o.FS, o.Now, o.Checks = p.fsys, p.now, checks
	p.store = must(rocketstore.OpenContext(p.ctx, "", &o))
	p.queues, p.jobs = map[string]*workqueue.Queue{}, map[string]*workqueue.Job{}
}

// do runs one line.
func (p *player) do(words []string) {
	for usage, run := range p.steps() {
		want := strings.Fields(usage)
		if want[0] != words[0] {
			continue
		}
		if len(words) < len(want) || len(words) > len(want) && !strings.HasSuffix(usage, "...") {
			failf("want %s", usage)
		}
		for _, last := range words[len(want)-1:] {
			run(append(slices.Clone(words[:len(want)-1]), last)[1:])
		}
		return
	}
	failf("unknown step")
}

func number(word string) int64 { return must(strconv.ParseInt(word, 10, 64)) }

func duration(word string) time.Duration { return must(time.ParseDuration(word)) }

func parseQueue(word string) names.Queue {
	topic, id, _ := strings.Cut(word, "/")
	return names.Queue{Topic: topic, ID: int32(number("0" + id))}
}

// queue parses a QUEUE, and adds it to the subject.
func (p *player) queue(word string) names.Queue {
	q := parseQueue(word)
	if !slices.Contains(p.Queues, q) {
		p.Queues = append(p.Queues, q)
	}
	return q
}

// reader parses QUEUE GROUP, and adds it to the subject.
func (p *player) reader(a []string) Reader {
	r := Reader{p.queue(a[0]), a[1]}
	if !slices.Contains(p.Readers, r) {
		p.Readers = append(p.Readers, r)
	}
	return r
}

func newMessage(q names.Queue, text string) *message.Message {
	m := &message.Message{Topic: q.Topic, QueueID: q.ID, Body: []byte(text)}
	if key, body, keyed := strings.Cut(text, "="); keyed {
		m.Body = []byte(body)
		check(m.SetKeys(key))
	}
	return m
}

// message returns the message for QUEUE MESSAGE. It has a unique key, as from a client.
func (p *player) message(a []string) *message.Message {
	p.sent++
	m := newMessage(p.queue(a[0]), a[1])
	m.Properties = must(m.Properties.Set(message.PropertyUniqueKey, "U"+strconv.Itoa(p.sent)))
	for _, name := range p.light {
		p.queue(name)
	}
	check(m.SetLightQueues(p.light...))
	return m
}

func (p *player) put(m *message.Message) (physicalOffset int64) {
	at := must(p.store.Put(p.ctx, m)).PhysicalOffset
	p.places[label(0, []byte(m.Properties), m.Body)] = at
	return at
}

// putKeyed puts a message whose first letter is its order key.
func (p *player) putKeyed(a []string) {
	m := p.message(a)
	check(m.SetOrderKey(a[1][:1]))
	p.put(m)
}

func (p *player) repeat(a []string) {
	for range number(a[2]) {
		p.put(newMessage(p.queue(a[0]), a[1]))
	}
}

func (p *player) delay(a []string) { p.putDelayed(p.message(a), a[2]) }

// sendBack stores the retry of a pull consumer, as a broker does.
func (p *player) sendBack(a []string) {
	m := newMessage(names.Queue{Topic: names.RetryPrefix + a[1]}, a[2])
	m.ReconsumeTimes, m.Properties = 1, must(m.Properties.Set(message.PropertyRetryTopic, a[0]))
	p.putDelayed(m, a[3])
}

func (p *player) putDelayed(m *message.Message, delay string) {
	levels := strings.Fields((*assembly.Store)(p.store).DelayLevels())
	if !slices.Contains(levels, delay) {
		failf("want one of the delays %v", levels)
	}
	m.SetDelayLevel(1 + slices.Index(levels, delay))
	p.put(m)
}

func (p *player) timer(a []string) {
	m := p.message(a)
	m.SetDeliverAt(time.UnixMilli(p.now()).Add(duration(a[2])))
	p.put(m)
}

func (p *player) prepare(a []string) {
	m := p.message(a)
	m.Properties = must(must(m.Properties.Set(message.PropertyTransactionPrepared, "true")).Set(message.PropertyProducerGroup, "shop"))
	p.put(m)
}

func (p *player) end(name string, commit bool) {
	for _, r := range openTransactions(p.ctx, p.store) {
		if labelOf(&r) == name {
			must(p.store.EndTransaction(p.ctx, endOf(&r, commit)))
			return
		}
	}
	failf("the transaction is not open")
}

// silentProducer counts the questions about its transactions, and never answers.
type silentProducer struct{ asked atomic.Int64 }

func (s *silentProducer) Check(context.Context, rocketstore.CheckRequest) error {
	s.asked.Add(1)
	return nil
}

// askProducers runs a round of checks, which copies the open half messages.
func (p *player) askProducers([]string) {
	const every = 10 * time.Second
	producer := &silentProducer{}
	check(p.store.Close(p.ctx))
	p.open(rocketstore.Checks{Checker: producer, Every: every, MinAge: time.Second})
	time.Sleep(every + settling)
	if producer.asked.Load() == 0 {
		failf("no producer was asked")
	}
	check(p.store.Close(p.ctx))
	p.open(rocketstore.Checks{})
}

func (p *player) hire(a []string, o workqueue.Options) {
	o.Invisible, o.BrokerName = time.Hour, "master"
	p.Crews = append(p.Crews, Crew{p.queue(a[0]).Topic, a[1], o, false})
}

func (p *player) deleteGroup(a []string) {
	check(p.store.ConsumerGroup(a[0]).Delete(p.ctx))
	delete(p.queues, a[0])
	if c := p.crewOf(a[0]); c != nil {
		c.Remembered = false
	}
}

// receive takes one job, which must be the named one.
func (p *player) receive(a []string) {
	c := p.crewOf(a[0])
	if c == nil {
		failf("unknown crew")
	}
	if p.queues[c.Group] == nil {
		p.queues[c.Group] = must(workqueue.Open(p.store, c.Topic, c.Group, &c.Options))
		c.Remembered = true
	}
	for _, j := range receive(p.ctx, p.queues[c.Group], 1) {
		p.jobs[c.Group+" "+labelOfJob(j)] = j
	}
	p.job(a)
}

func (p *player) job(a []string) *workqueue.Job {
	j := p.jobs[a[0]+" "+a[1]]
	if j == nil {
		failf("the crew has not received %s", a[1])
	}
	return j
}

// lose removes derived files from the closed store.
func (p *player) lose(a []string) {
	check(p.store.Close(p.ctx))
	check(safefile.RemoveAll(p.fsys, a[0]))
	p.open(rocketstore.Checks{})
}

// skipLast skips the last message of a queue, which a service may have delivered.
func (p *player) skipLast(a []string) {
	q := parseQueue(a[0])
	info, _ := p.store.Queue(q.Topic, q.ID)
	p.skip(must(p.store.Message(p.ctx, q.Topic, q.ID, info.Max-1)).PhysicalOffset)
}

// skip damages the record at a physical offset, and repairs the closed store.
func (p *player) skip(at int64) {
	check(p.store.Close(p.ctx))
	p.damage(p.fsys, at)
	r := must(repair.Open(p.fsys))
	must(r.Skip(p.ctx))
	check(r.Close())
	p.open(rocketstore.Checks{})
}

// takeBack cuts the log at a physical offset, whatever that loses. The clock goes back, so that what is pending again still waits.
func (p *player) takeBack(at int64) {
	check(p.store.Close(p.ctx))
	r := must(repair.Open(p.fsys))
	must(r.Cut(p.ctx, at))
	check(r.Close())
	p.skew.Store(0)
	p.open(rocketstore.Checks{})
}

// busyTopic takes the messages of the step "fill". No question reads it.
const busyTopic = "Busy"

// fill begins a new segment.
func (p *player) fill() {
	size := p.Options.SegmentSize
	_, end := p.store.Bounds()
	for p.put(&message.Message{Topic: busyTopic, Body: make([]byte, size/4)})/size == end/size {
		continue
	}
}

// putLast puts a message that leaves no room for another in its segment.
func (p *player) putLast(a []string) {
	const room = 180 // bytes: enough for one short message, but not for two
	busy := &message.Message{Topic: busyTopic}
	size := must(p.store.Put(p.ctx, busy)).Size
	_, end := p.store.Bounds()
	busy.Body = make([]byte, p.Options.SegmentSize-end%p.Options.SegmentSize-int64(size)-room)
	p.put(busy)
	p.put(p.message(a))
}

// expire deletes all segments that have been written so far.
func (p *player) expire([]string) {
	_, end := p.store.Bounds()
	p.fill()
	p.fill()
	time.Sleep(settling)
	done := must(p.store.Expire(p.ctx, rocketstore.ExpireOptions{OlderThan: time.Second}))
	if start, _ := p.store.Bounds(); start < end {
		failf("the log still starts at %d: %+v", start, done)
	}
}
