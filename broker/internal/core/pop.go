package core

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// Pops are the operations of POP consumers, who take messages for a time and acknowledge each one.
type Pops struct{ *state }

// Popped is a message that is handed out. A retry has the topic and the queue id of its original.
type Popped = jobs.Delivery

// ErrInDoubt ends a PopRequest.Holder whose consumer may still acknowledge. The messages come again at their time.
var ErrInDoubt = jobs.ErrInDoubt

// Limits of a pop.
const (
	MaxPop       = 32 // messages
	maxInvisible = 3653 * 24 * time.Hour
	maxAttemptID = 255      // bytes
	maxTags      = 64 << 10 // bytes of a tag expression
)

// PopRequest asks for messages of a topic.
type PopRequest struct {
	Group, Topic    string
	QueueID         int32 // negative: all queues
	Count           int
	MaxBytes        int // the last message may exceed it
	Invisible, Wait time.Duration
	Expression      string
	SQL             bool
	FromStart       bool // a new group begins with the oldest message
	Ordered         bool
	NoRuns          bool   // an ordered pop gets a single message
	AttemptID       string // an ordered pop that repeats it gets the same messages

	// ByGroup takes the order and the limit of attempts from the group's settings. Otherwise attempts have no limit.
	ByGroup bool
	// Holder, if set, has the invisible time renewed until it ends.
	Holder context.Context
}

// Pop is a pop that has passed its checks. One goroutine at a time may use it.
type Pop struct {
	pops      *Pops
	key       pop.Key
	request   jobs.Request
	wait      time.Duration
	codes     filter.TagCodes
	byGroup   bool
	ordered   bool
	queueID   int32 // negative: all
	session   clients.Session
	owner     share.Owner
	accessKey string
	account   *acl.Account // as of the last check
	fromStart bool
}

// Pop checks a pop. The front then takes the messages, when it has room for the answer.
func (c *Pops) Pop(ctx context.Context, who *Caller, r *PopRequest) (*Pop, error) {
	if err := c.admit(ctx, who, readerOf(r.Topic).in(r.Group)); err != nil {
		return nil, err
	}
	switch {
	case r.Count < 1 || r.Count > MaxPop:
		return nil, refusal.BadName.Errorf("the pop asks for %d messages: want 1 to %d", r.Count, MaxPop)
	case len(r.AttemptID) > maxAttemptID:
		return nil, refusal.Invalid.Errorf("the attempt id has %d bytes: want at most %d", len(r.AttemptID), maxAttemptID)
	}
	_, unreadable := c.checkQueue(names.Queue{Topic: r.Topic, ID: max(0, r.QueueID)})
	if err := cmp.Or(checkInvisible(r.Invisible), unreadable); err != nil {
		return nil, err
	}
	g, err := c.groupForPull(r.Group, r.Topic, who)
	if err != nil {
		return nil, err
	}
	p := &Pop{
		pops: c, key: pop.Key{Topic: strings.Clone(r.Topic), Group: strings.Clone(r.Group)},
		wait: min(r.Wait, MaxWait), byGroup: r.ByGroup, queueID: r.QueueID, session: who.session, accessKey: strings.Clone(who.accessKey),
		fromStart: r.FromStart, owner: who.Owner(),
		request: jobs.Request{Max: r.Count, MaxBytes: max(0, r.MaxBytes), Invisible: r.Invisible, Holder: r.Holder},
		ordered: r.Ordered,
	}
	p.request.Admit = p.check
	if r.ByGroup {
		p.ordered = g.Ordered
	}
	if r.QueueID >= 0 {
		p.request.FirstQueue, p.request.EndQueue, p.request.Picky = r.QueueID, r.QueueID+1, true
	}
	if p.ordered { // an abandoned pop with the same attempt id may still wait
		p.request.AttemptID, p.request.Picky = strings.Clone(r.AttemptID), true
		if r.NoRuns {
			p.request.Max = 1
		}
	}
	if err := p.setFilter(r); err != nil {
		return nil, err
	}
	if c.acl != nil {
		p.guard()
	}
	c.pullers.set(p.key, false)
	return p, nil
}

// check applies the present rights and settings.
func (p *Pop) check() (err error) {
	c := p.pops
	if p.account, err = c.recheck(p.session, p.accessKey, p.key.Topic, p.key.Group); err != nil {
		return err
	}
	t, err := c.checkReadable(p.key.Group, names.Queue{Topic: p.key.Topic, ID: max(0, p.queueID)})
	if p.queueID < 0 {
		p.request.EndQueue = t.ReadQueues
	}
	p.request.Priority = c.settings().Priority
	if t.Type == jobs.PriorityType {
		g, _ := c.groups.Get(p.key.Group)
		p.request.Priority.Factor = g.PriorityFactor
	}
	return err
}

// MaxAttempts returns how often a message is handed out to a group with a limit of retries.
func MaxAttempts(retries int32) int32 { return meta.RetryLimit(retries, -1) + 1 }

func (c *state) maxAttempts(group string) int {
	if g, known := c.groups.Get(group); known {
		return int(MaxAttempts(g.RetryMax))
	}
	return math.MaxInt
}

func checkInvisible(d time.Duration) error {
	if d < 0 || d > maxInvisible {
		return refusal.Invalid.Errorf("the invisible time is %v: want 0 to ten years", d)
	}
	return nil
}

func (p *Pop) setFilter(r *PopRequest) (err error) {
	if r.SQL && r.Expression != "" {
		s, err := p.pops.selector(p.owner, r.Expression)
		p.request.Match = func(m *message.Message) bool { return s.Matches(m.Properties) }
		return err
	}
	if filter.AllTags(r.Expression) {
		return nil
	}
	if len(r.Expression) > maxTags {
		return refusal.BadFilter.Errorf("the tag expression has %d bytes: want at most %d", len(r.Expression), maxTags)
	}
	if p.codes, err = parseTags(r.Expression); p.codes != nil {
		tags := map[string]bool{}
		for tag := range filter.Tags(r.Expression) {
			tags[strings.Clone(tag)] = true
		}
		p.request.Code = p.codes.Matches
		p.request.Match = func(m *message.Message) bool { return tags[m.Tag()] }
	}
	return err
}

// guard makes the pop check its caller's rights for each copy.
func (p *Pop) guard() {
	c, r := p.pops, &p.request
	r.Check = func(topic string, properties message.Properties) error {
		if topic == p.key.Topic && !origin.Derived(topic) {
			return nil
		}
		if err := c.checkRead(p.account, topic, properties); err != nil {
			return c.deny(err)
		}
		return nil
	}
	if origin.Derived(p.key.Topic) { // Check must see every message, also one that the filter passes over
		r.Code = nil
		if r.Match == nil {
			r.Match = func(*message.Message) bool { return true }
		}
	}
}

// Take returns the messages that are there now. Their receipts have the same time.
func (p *Pop) Take(ctx context.Context) ([]Popped, error) { return p.receive(ctx, false) }

// Wait is Take with a long poll. It returns nothing when the time is over, ctx ends, or the group's queue is closed.
func (p *Pop) Wait(ctx context.Context) ([]Popped, error) {
	deadline := time.Now().Add(p.wait)
	if got, err := p.Take(ctx); len(got) > 0 || err != nil || p.wait <= 0 {
		return got, err
	}
	c := p.pops
	place := c.waiting.Enter(p.owner, waiting.Wish{Tags: p.codes}) // it only counts; the work queue wakes the pop
	if place == nil {
		c.traffic.Busy.Add(1)
		return nil, refusal.Busy.Errorf("[OVERLOAD]more than %d pulls and pops are waiting", c.settings().MaxHeld)
	}
	defer place.Leave()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if holder := p.request.Holder; holder != nil {
		defer context.AfterFunc(holder, cancel)()
	}
	return p.receive(ctx, true)
}

func (p *Pop) receive(ctx context.Context, wait bool) ([]Popped, error) {
	q, err := p.queue(ctx)
	if err != nil {
		return nil, popRefusal(err)
	}
	defer q.Release()
	if q.Crowded() {
		return nil, refusal.Busy.Errorf("group %s has %d unacknowledged messages of topic %s, which is the limit", q.Group, pop.MaxJobs, q.Topic)
	}
	q.Limited.Store(p.byGroup)
	p.request.NoWait = !wait
	_, unread := q.Load(&p.request)
	room := make([]Popped, 0, min(int64(p.request.Max), unread))
	for {
		switch got, err := q.Receive(ctx, &p.request, room); {
		case err == nil:
			p.count(got)
			return got, nil
		case ctx.Err() != nil || q.Closed():
			return nil, nil
		case !errors.Is(err, jobs.ErrSkipped):
			return nil, popRefusal(err)
		}
	}
}

func (p *Pop) count(got []Popped) {
	c, k, n, bytes := p.pops, p.key, 0, 0
	for i := range got {
		n, bytes = n+1, bytes+int(got[i].Size())
		if id := got[i].Message.QueueID; i+1 == len(got) || got[i+1].Message.QueueID != id {
			c.countPulled(k.Group, names.Queue{Topic: k.Topic, ID: id}, n, bytes)
			n, bytes = 0, 0
		}
	}
}

// Undo lets messages come again at once, because the answer could not be sent. The attempt does not count.
func (*Pop) Undo(got []Popped) {
	for i := range got {
		got[i].Undo()
	}
}

// Rest returns how many messages the group has yet to look at in the pop's queues.
func (p *Pop) Rest() (n int64) {
	if q := p.pops.popping.Use(p.key); q != nil {
		_, n = q.Load(&p.request)
		q.Release()
	}
	return n
}
