package core

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// Sends are the operations that store the messages of producers.
type Sends struct {
	*state
	admission *admission.Sends
	stop      <-chan struct{}
	clock     func() int64 // may be nil
	stamp     *stamp
	turns     queueTurns
	light     lightQuota
	unranked  sync.Map  // the topics of which warnOfPriority has warned
	batches   sync.Pool // *unpacked
}

// SendRequest is a message or a batch. Send changes it.
type SendRequest struct {
	Group, Topic   string
	DefaultTopic   string // the template if Topic must be created
	DefaultQueues  int32  // its number of queues in that case
	QueueID        int32  // negative: any
	SysFlag        message.SysFlag
	Flag           int32
	Born           int64 // Unix milliseconds
	Properties     message.Properties
	Body           []byte
	Batch          bool // Body holds messages in the form of package batchbody
	Spread         bool // each message of the batch has its own queue and result
	ReconsumeTimes int32
	MaxRetries     int32 // for a send to a retry topic; negative: the group's limit

	// Type is set for a gRPC client: NORMAL, FIFO, DELAY, TRANSACTION, LITE or PRIORITY. The topic must then exist and take that type.
	// The broker chooses the queue, by ShardingKey if there is one.
	Type, ShardingKey string
	MixedByDefault    bool // a topic without a type takes all types, not only NORMAL

	// Ticket makes the send wait until earlier ones have their place in the log. It may be nil.
	Ticket *sequencer.Ticket

	writeQueues, readQueues int32 // of the topic; set by place
	ranked                  bool  // the topic has priorities; set by place

	manner  assembly.Manner // Started if a burst waits for the disk
	sender  *acl.Account    // nil has all rights
	owner   share.Owner     // of the sender
	light   *lightClaims    // set by claimLight
	address *address        // of a send to a group's topic; set by ruleFor
	again   bool            // the message was stored before; set by placeCopy
	timed   bool            // the message has a delivery time; set by checkTimer
}

// Durability says how safe a stored message is.
type Durability int

// The degrees of safety.
const (
	AsConfigured  Durability = iota
	NotSynced                // the disk did not confirm it in time
	NotReplicated            // it asked for a slave, and this broker waits for none
)

// Sent describes a stored message or batch.
type Sent struct {
	Durability   Durability
	IDs          string // the offset ids, separated by commas
	UniqueKey    string // may be empty
	QueueID      int32
	QueueOffset  int64    // of the first message
	RecallHandle string   // only for a message that waits for its time
	Each         []Placed // only for a spread batch; IDs omits its refused messages
}

// Send stores a message, or all messages of a batch. It goes on if ctx ends, because a oneway sender may disconnect right away.
func (c *Sends) Send(ctx context.Context, who *Caller, s *SendRequest) (Sent, error) {
	if err := c.admit(ctx, who, c.ruleFor(s)); err != nil {
		return Sent{}, err
	}
	return c.send(who, s)
}

// ruleFor returns who may make a send, and records its address.
func (c *Sends) ruleFor(s *SendRequest) rule {
	if s.Topic == c.settings().TraceTopicName {
		return tracerTo(s.Topic)
	}
	if origin.OfGroup(s.Topic) {
		s.address = c.addressOf(s.Topic, s.Properties)
		return c.ruleAt(s.Topic, s.address)
	}
	return senderTo(s.Topic)
}

// send stores a request if there is room for one more, and counts it.
func (c *Sends) send(who *Caller, s *SendRequest) (Sent, error) {
	o, began := c.settings(), time.Now()
	s.owner = who.Owner()
	if err := c.admission.Begin(s.owner, began, o.MaxSends, o.Stalled); err != nil {
		c.traffic.Busy.Add(1)
		return Sent{}, err
	}
	defer c.admission.End(s.owner)
	ctx := s.Ticket.Await() // before it takes a worker or a lock that an earlier send needs
	if !c.admission.TakeWorker(c.stop) {
		return Sent{}, errStopping
	}
	defer c.admission.FreeWorker()
	sent, err := c.sendChecked(ctx, who, s)
	c.finish(s, time.Since(began), err)
	return sent, err
}

// finish counts a send that was admitted, and ends its claims.
func (c *Sends) finish(s *SendRequest, took time.Duration, err error) {
	c.releaseLight(s, err == nil)
	if err == nil {
		c.traffic.CountPut(took)
	} else {
		c.traffic.SendsRefused.Add(1)
	}
}

var (
	errStopping = refusal.Unavailable.Errorf("service not available now: the broker is shutting down")
	errMoved    = refusal.Unavailable.Errorf("service not available now: the store's folder was removed, moved or unmounted")
)

func (c *Sends) sendChecked(ctx context.Context, who *Caller, s *SendRequest) (Sent, error) {
	defer c.uses.enter(s.Topic).RUnlock()
	s.sender = who.account
	return c.sendLocked(ctx, s, who.host())
}

// sendLocked checks and stores a send. The caller holds the topic's lock.
func (c *Sends) sendLocked(ctx context.Context, s *SendRequest, from message.Host) (Sent, error) {
	userQueue, err := c.place(s)
	if err != nil {
		return Sent{}, err
	}
	m := c.messageOf(s, from)
	if s.Batch {
		return c.sendBatch(ctx, s, &m)
	}
	return c.sendOne(ctx, s, userQueue, &m)
}

// place checks a send and sets its queue. It returns the queue that the client is told. The caller holds the topic's lock.
func (c *Sends) place(s *SendRequest) (userQueue int32, err error) {
	if c.moved.Load() {
		return 0, errMoved
	}
	t, err := c.topicForSend(s)
	if err == nil && s.Type != "" {
		err = c.placeTyped(s, &t)
	}
	if err != nil {
		return 0, err
	}
	if s.QueueID < 0 {
		if t.WriteQueues <= 0 {
			return 0, refusal.Invalid.Errorf("topic %s has no queue to write to", s.Topic)
		}
		s.QueueID = rand.Int32N(t.WriteQueues)
	}
	s.writeQueues, s.readQueues, s.ranked = t.WriteQueues, t.ReadQueues, t.Type == jobs.PriorityType
	if s.QueueID, err = c.queueByPriority(s, s.Properties, s.QueueID); err != nil {
		return 0, err
	}
	if err := s.checkQueue(s.QueueID); err != nil {
		return 0, err
	}
	if t.SysFlag&int32(message.FlagMultiTags) != 0 {
		s.SysFlag |= message.FlagMultiTags
	}
	c.addRequest(s)
	userQueue, s.Properties = s.QueueID, reserved.Client.Keep(change.WithoutInheritedWait(s.Properties))
	if names.IsLight(s.Topic) {
		if err := c.claimLight(s, s.Topic, s.Properties); err != nil {
			return 0, err
		}
	}
	if s.Properties, err = c.placeLight(s, s.Properties); err != nil {
		return 0, err
	}
	if s.address != nil {
		if err := c.placeCopy(s); err != nil {
			return 0, err
		}
	}
	return userQueue, c.checkProperties(s)
}

// checkQueue refuses a queue that the topic does not have.
func (s *SendRequest) checkQueue(id int32) error {
	if id < 0 || id >= max(s.writeQueues, s.readQueues) {
		return refusal.BadName.Errorf("request queueId[%d] is illegal, topic %s has %d write and %d read queues", id, s.Topic, s.writeQueues, s.readQueues)
	}
	return nil
}

func (c *Sends) messageOf(s *SendRequest, from message.Host) message.Message {
	return message.Message{
		Topic: s.Topic, QueueID: s.QueueID, Flag: s.Flag, SysFlag: s.SysFlag, BornTimestamp: s.Born, BornHost: from,
		StoreHost: *c.address.Load(), ReconsumeTimes: s.ReconsumeTimes, Body: s.Body, Properties: s.Properties,
	}
}

func (c *Sends) sendOne(ctx context.Context, s *SendRequest, userQueue int32, m *message.Message) (Sent, error) {
	how, lacking := s.manner, c.lacksSlave(m)
	switch loose, err := c.complete(s, m); {
	case err != nil:
		return Sent{}, err
	case s.again:
		how = assembly.Again
	case loose:
		how = assembly.Loose
	}
	stored, err := c.parts().Put(ctx, m, how)
	return c.countOne(s, m, userQueue, rocketstore.PutResult(stored), err, lacking)
}

// complete checks a single message and gives it the properties to store. It reports whether it has dropped a WAIT that
// asks not to wait for the disk.
func (c *Sends) complete(s *SendRequest, m *message.Message) (loose bool, err error) {
	if err := c.checkKey(m); err != nil {
		return false, err
	}
	drop := ""
	if wait, ok := m.Properties.Get(message.PropertyWait); ok && c.dialect.DropsWait && !s.timed && plain(m) {
		drop, loose = message.PropertyWait, change.AsksNotToWait(wait, m.Properties)
	}
	if m.Properties, err = c.stamp.apply(m.Properties, drop, !c.settings().NoTrace); err != nil {
		return false, refusal.IllegalMessage.Errorf("%v", err)
	}
	return loose, nil
}

// countOne turns the outcome of a put into that of a send, and counts a stored message.
func (c *Sends) countOne(s *SendRequest, m *message.Message, userQueue int32, res rocketstore.PutResult, err error, lacksSlave bool) (Sent, error) {
	durability, err := outcome(err, lacksSlave)
	if err != nil {
		return Sent{}, err
	}
	c.traffic.CountSent(m.Topic, 1, len(m.Body), int64(res.Size))
	sent := Sent{Durability: durability, IDs: res.MessageID(), UniqueKey: m.Property(message.PropertyUniqueKey), QueueID: userQueue, QueueOffset: res.QueueOffset}
	if s.timed {
		sent.RecallHandle = c.recallHandle(s.Topic, &res)
	}
	return sent, nil
}

// plain reports whether a message is neither delayed nor prepared. The store rewrites the properties of those
// messages, including WAIT.
func plain(m *message.Message) bool {
	marked, _ := m.Properties.Get(message.PropertyTransactionPrepared)
	_, delayed := m.Properties.Get(message.PropertyDelay)
	return !delayed && marked != "true" && m.SysFlag.Transaction() == 0
}

// lacksSlave reports whether a message asks for replication, which this broker cannot provide.
func (c *Sends) lacksSlave(m *message.Message) bool {
	return c.settings().SyncMaster && !change.AsksNotToWait(m.Property(message.PropertyWait), m.Properties)
}

// UnknownOutcome is in the refusal of a send that may have been stored. Our producer looks for it.
const UnknownOutcome = "the outcome is unknown: the message may be stored"

// outcome returns how safe a stored message is, or the reason why it was not stored. As in RocketMQ, a
// missing slave takes precedence over a flush timeout.
func outcome(err error, lacksSlave bool) (Durability, error) {
	switch {
	case lacksSlave && (err == nil || errors.Is(err, rocketstore.ErrSyncTimeout)):
		return NotReplicated, nil
	case err == nil:
		return AsConfigured, nil
	case errors.Is(err, rocketstore.ErrSyncTimeout):
		return NotSynced, nil
	case errors.Is(err, consensus.ErrUnknownOutcome): // first, because it may wrap any cause
		return 0, refusal.Unavailable.Errorf("the broker lost the lead of its group during the send; %s", UnknownOutcome)
	case errors.Is(err, rocketstore.ErrMessageIllegal):
		return 0, refusal.IllegalMessage.Errorf("the message is illegal: %v", err)
	case errors.As(err, new(*change.TopicError)):
		return 0, refusal.Unavailable.Errorf("service not available now: %v", err)
	case errors.Is(err, change.ErrLimit):
		return 0, refusal.Unavailable.Errorf("service not available now: the store has reached the broker's maxDisk")
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, rocketstore.ErrDiskFull):
		return 0, refusal.Unavailable.Errorf("service not available now: the disk is full")
	case errors.Is(err, consensus.ErrNotLeader):
		return 0, refusal.Deposed.Errorf(deposedRemark)
	case errors.Is(err, rocketstore.ErrClosed):
		return 0, errStopping
	}
	return 0, err
}
