package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Queue is an open group. It outlives group tables.
type Queue struct {
	Service  *Service
	key      pops.Key
	read     []string // the topics that it reads
	config   Config
	names    listing.PointNames
	seal     [sealSize]byte  // see ticket.go
	open     context.Context // ends when the queue closes
	close    context.CancelCauseFunc
	group    groupPointer
	woken    chan struct{} // capacity 1; each woken receiver wakes the next
	wokenAll wait.Bell     // for the picky receivers
	follows  sync.Once     // see followPuts

	order    atomic.Uint32 // an Order
	attempts atomic.Int64  // the limit, if the group remembers it
	returned bool          // from Open; guarded by the turn

	resets    sync.Map // pops.QueueKey to the offset that was set from outside
	hasResets atomic.Bool
	changed   atomic.Bool // see TakeChanged
}

// groupPointer is an atomic.Pointer[group] that builds quickly. With the generic type, each package that can reach a store would
// compile wrappers for the many methods that a group gets by embedding.
type groupPointer struct{ value atomic.Value }

func (p *groupPointer) Store(g *Group) { p.value.Store(g) }

func (p *groupPointer) Load() *Group {
	g, _ := p.value.Load().(*Group)
	return g
}

// Open opens a group.
func (s *Service) Open(topic, name string, c Config) (*Queue, error) {
	q := &Queue{Service: s, key: pops.Key{Topic: topic, Name: name}, config: c, woken: make(chan struct{}, 1)}
	q.read, q.seal = queueTopics(q.key), sealOf(q.key)
	q.order.Store(uint32(c.Order))
	ctx := context.Background()
	err := s.Turn.Do(ctx, func() error {
		if err := s.Store.Refusal(); err != nil {
			return err
		}
		if err := s.Check(topic, name, c); err != nil {
			return err
		}
		if err := s.checkInLog(q.key); err != nil {
			startsAtEnd := c.FromEnd && s.Store.Progress().GroupOffsets(topic, name) == nil
			if !startsAtEnd {
				return err
			}
		}
		if s.QueueOf(q.key) != nil {
			return fmt.Errorf("%w; share that Queue, or close it first", ErrInUse)
		}
		if err := s.reserveFolders(q.key, c); err != nil {
			return err
		}
		q.subscribe()
		q.open, q.close = context.WithCancelCause(s.open)
		s.queues.Store(q.key, q)
		if s.opened.Add(1) == 1 {
			signal(s.nudged)
		}
		if err := s.attach(ctx, q); errors.Is(err, errNotLeading) {
			s.detached = true
		} else if err != nil {
			q.close(err)
			s.unregister(q)
			return err
		}
		q.returned = true
		return nil
	})
	if err == nil {
		return q, nil
	}
	if s.QueueOf(q.key) == q { // its start has not reached the disk
		_ = q.Close(ctx)
	}
	return nil, err
}

// Check returns why a group can never be opened as the store is set up, or nil.
func (s *Service) Check(topic, name string, c Config) error {
	if err := s.checkNames(pops.Key{Topic: topic, Name: name}, c); err != nil {
		return err
	}
	if err := pops.CheckTakeover(s.FS); err != nil {
		return err
	}
	return s.checkOrderFile(c.Order)
}

// remembers reports whether the queue follows the habits of its group.
func (q *Queue) remembers() bool { return q.config.MaxAttempts == nil }

// Order returns the present order.
func (q *Queue) Order() board.Order { return board.Order(q.order.Load()) }

// MaxAttempts returns the present limit.
func (q *Queue) MaxAttempts() int {
	if q.remembers() {
		return int(q.attempts.Load())
	}
	return q.config.MaxAttempts()
}

// OpenTopics returns the topics in which a group is open, or has been open a moment ago.
func (s *Service) OpenTopics(name string) (topics []string) {
	for _, k := range append(s.OpenKeys(), s.Tables.UnenteredKeys()...) {
		if k.Name == name {
			topics = append(topics, k.Topic)
		}
	}
	return topics
}

// Deleted reports whether the deletion of its group has closed the queue.
func (q *Queue) Deleted() bool {
	return q.open.Err() != nil && errors.Is(context.Cause(q.open), ErrDeleted)
}

// TakeChanged reports whether the group may have changed since the last call.
func (q *Queue) TakeChanged() bool {
	g := q.group.Load()
	return q.changed.Swap(false) || g == nil || g.recentlyActive.Load()
}

// LetterTopic returns the topic to which the queue's dead letters go.
func (q *Queue) LetterTopic() string { return cmp.Or(q.config.DeadLetters, q.key.DeadLetters()) }

// Context returns a context that ends when the queue closes.
func (q *Queue) Context() context.Context { return q.open }

// Leads reports whether the queue has its group, which it has only while the store leads.
func (q *Queue) Leads() bool {
	g := q.group.Load()
	return g != nil && g.term.Err() == nil
}

// RetryTopic returns the topic to which a group's retries go.
func RetryTopic(topic, group string) string {
	return pops.Key{Topic: topic, Name: group}.TopicOf(pops.FromRetry)
}

// checkInLog refuses a group that would skip messages, because jobs are read from the commit log.
func (s *Service) checkInLog(k pops.Key) error {
	for _, topic := range queueTopics(k) {
		if err := s.CheckOffsetsInLog(topic, s.Store.Progress().GroupOffsets(topic, k.Name)); err != nil {
			return err
		}
	}
	return nil
}

// CheckOffsetsInLog refuses offsets from which only tiered storage has the messages.
func (s *Service) CheckOffsetsInLog(topic string, from map[int32]int64) error {
	if err := s.CheckInLog(topic, from); err != nil {
		return fmt.Errorf("topic %s: %w, which a work queue does not read; read them with a Cursor, or set the group's offset there", topic, err)
	}
	return nil
}

// QueueOf returns the open queue of a group, or nil.
func (s *Service) QueueOf(k pops.Key) *Queue {
	found, _ := s.queues.Load(k)
	q, _ := found.(*Queue)
	return q
}

func (s *Service) checkNames(k pops.Key, c Config) error {
	encoder := s.Store.Encoder()
	_, from := pops.KeyOf(k.Topic, k.Name)
	switch err := s.Store.Progress().CheckGroup(k.Name); {
	case err != nil:
		return err
	case !message.ValidTopic(k.Topic) || !message.ValidTopic(k.Name) || !message.ValidTopic(names.RevivePrefix+c.Cluster):
		return errors.New("invalid topic, group or cluster: " + names.Want)
	case strings.ContainsFunc(c.Broker, unicode.IsControl) || len(c.Broker) > 255:
		return errors.New("invalid broker name: want at most 255 bytes without control characters")
	case names.ReadByStore(k.Topic) || strings.HasPrefix(k.Topic, names.SystemPrefix):
		return errors.New("the topic is reserved for the store")
	case encoder.Compacted.Restricts(k.Topic):
		return errors.New("a compacted topic cannot hold jobs, because a round drops messages; read it with a Cursor")
	case from != pops.FromTopic || k.Topic == k.DeadLetters():
		return errors.New("a group cannot work on its own retry topic or dead letters; use another group")
	}
	if err := s.checkLetterTopic(k, c.DeadLetters); err != nil {
		return err
	}
	for i, topic := range []string{k.TopicOf(pops.FromRetry), cmp.Or(c.DeadLetters, k.DeadLetters()), names.RevivePrefix + c.Cluster} {
		limit, hint := encoder.Dialect.MaxTopicLength, ""
		isRetryTopic := i == 0
		if isRetryTopic {
			limit, hint = encoder.Dialect.MaxRetryTopicLength, `; in a store of Options.Dialect "5.3", every valid topic and group fit`
		}
		mayBeLong := isRetryTopic && c.LongNames
		if len(topic) > limit && !mayBeLong {
			return fmt.Errorf("it needs the topic %s of %d bytes, but the limit is %d; use shorter names%s", topic, len(topic), limit, hint)
		}
	}
	return nil
}

// checkLetterTopic refuses a topic that a user has chosen for dead letters.
func (s *Service) checkLetterTopic(k pops.Key, topic string) error {
	switch {
	case topic == "":
	case !message.ValidTopic(topic):
		return fmt.Errorf("invalid topic %.200q for DeadLetters: %s", topic, names.Want)
	case topic == k.Topic:
		return errors.New("DeadLetters names the queue's own topic, where they would come again without end; choose another topic")
	case names.IsSystem(topic) || names.OfGroup([]byte(topic)) || names.IsLight(topic) || s.Store.Encoder().Compacted.Restricts(topic):
		return fmt.Errorf("the topic %s for DeadLetters is reserved or compacted; choose an ordinary one", topic)
	}
	return nil
}

// reserveFolders refuses a group whose own topics cannot have folders. A full disk must not keep its workers from making room.
func (s *Service) reserveFolders(k pops.Key, c Config) error {
	topics := []string{cmp.Or(c.DeadLetters, k.DeadLetters()), names.RevivePrefix + c.Cluster}
	if s.Tables.HasRetryTopic(k) {
		topics = append(topics, k.TopicOf(pops.FromRetry))
	}
	for _, topic := range topics {
		if err := s.Store.Encoder().ReserveFolder(topic); err != nil && !errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("the group needs a topic of its own: %w", err)
		}
	}
	return nil
}

// attachAll gives each open queue its group. The caller holds the turn.
func (s *Service) attachAll(ctx context.Context) error {
	if !s.detached {
		return nil
	}
	for _, q := range s.openQueues() {
		if err := s.attach(ctx, q); err != nil {
			return err
		}
	}
	s.detached = false
	return nil
}

// attach gives a queue its group, as the log has it now. The caller holds the turn.
func (s *Service) attach(ctx context.Context, q *Queue) error {
	if q.open.Err() != nil {
		return nil
	}
	if q.Leads() {
		return nil // it is attached already
	}
	q.resets.Clear() // the table has them
	g, err := s.groupToOpen(ctx, q.key)
	if err != nil {
		return err
	}
	if err := s.goBackIfUnknown(ctx, g); err != nil {
		return err
	}
	if q.remembers() {
		if err := s.recall(q, g); err != nil && !q.returned {
			return err
		} else if err != nil { // a new leader's other queues must go on
			s.Logger.Error("a work queue does not follow all of its options", "topic", q.key.Topic, "group", q.key.Name, "err", err)
		}
		s.secureHabits(ctx, q, g)
		s.Store.Room().Review()
	}
	if q.config.FromEnd && q.group.Load() == nil {
		if err := s.startAtEnd(ctx, q.key); err != nil {
			return err
		}
	}
	q.names = s.readSetup(q)
	s.audiences.join(q)
	g.attach(q)
	q.group.Store(g)
	g.wakeNow()
	return nil
}

// Current returns the queue's group in the present group table.
func (q *Queue) Current(ctx context.Context) (*Group, error) {
	for s := q.Service; ; {
		if err := ctx.Err(); err != nil {
			q.wake() // this receiver may have taken the signal
			return nil, err
		}
		if q.open.Err() != nil {
			return nil, context.Cause(q.open)
		}
		if g := q.group.Load(); g != nil && g.term.Err() == nil {
			s.restoreNewLoss(ctx)
			return g, q.applyResets(ctx)
		}
		err := s.Turn.Do(ctx, func() error { return s.attach(ctx, q) })
		if errors.Is(err, errNotLeading) {
			err = s.AwaitLead(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
}

// AwaitLead pauses if the store is about to call Lead. Otherwise it returns the store's reason to refuse changes.
func (s *Service) AwaitLead(ctx context.Context) error {
	c := s.Store.Encoder().NewChange()
	defer c.Release()
	c.Whole, c.Promise = true, change.Awaited
	err := s.Store.Refusal()
	if err == nil {
		err = s.Store.Apply(ctx, c)
	}
	if err == nil {
		time.Sleep(time.Millisecond)
	}
	return err
}

// Close records the open jobs and the offsets. A second call does nothing.
func (q *Queue) Close(ctx context.Context) error { return q.Service.CloseQueues(ctx, q) }

// CloseQueues closes several queues, which share their waits for the disk. It outlasts ctx; see package grace.
func (s *Service) CloseQueues(ctx context.Context, queues ...*Queue) error {
	for _, q := range queues {
		q.close(fmt.Errorf("work queue %s: %w", q.key, mappedfile.ErrClosed))
	}
	var err error
	done := make(chan struct{})
	go func() { // it may hang in a system call, and must free the queues' names even if the caller has given up
		defer close(done)
		lasting := context.WithoutCancel(ctx)
		err = s.Turn.Do(lasting, func() error { return s.detachAll(lasting, queues) })
	}()
	if !grace.Wait(ctx, done, s.Advancing) {
		return fmt.Errorf("the progress of a work queue is not saved yet: the store has made no progress for %v; check its disk: %w", grace.Period, ctx.Err())
	}
	return err
}

// detachAll records all that some closed queues know, and makes their offsets durable. The caller holds the turn.
func (s *Service) detachAll(ctx context.Context, queues []*Queue) error {
	var closed []*Group
	var errs []error
	for _, q := range queues {
		g := q.group.Load()
		wasOpen := s.unregister(q)
		if wasOpen && g != nil && g.term.Err() == nil {
			closed = append(closed, g)
			errs = append(errs, g.detach(ctx))
		}
	}
	if len(closed) == 0 {
		return nil
	}
	errs = append(errs, s.saveOrders(closed))
	s.offsets.secure(ctx, closed)
	s.dropSpent(closed)
	return errors.Join(errs...)
}

// unregister reports whether a queue has counted as open. The caller holds the turn.
func (s *Service) unregister(q *Queue) bool {
	was := s.queues.CompareAndDelete(q.key, q)
	if was {
		s.opened.Add(-1)
		s.audiences.leave(q)
	}
	return was
}

// TrackReset tells an open group that its offset was set from outside.
func (s *Service) TrackReset(topic, name string, id int32, offset int64) {
	if s.opened.Load() == 0 {
		return
	}
	k, from := pops.KeyOf(topic, name)
	if q := s.QueueOf(k); q != nil && id >= 0 {
		q.trackReset(pops.QueueKey{From: from, ID: id}, offset)
	}
}

func (q *Queue) trackReset(k pops.QueueKey, offset int64) {
	q.resets.Store(k, offset)
	q.hasResets.Store(true)
	q.group.Load().wakeNow()
	q.wake()
}

// applyResets makes the offsets of TrackReset count before the caller goes on.
func (q *Queue) applyResets(ctx context.Context) error {
	if !q.hasResets.Load() {
		return nil
	}
	return q.Service.Turn.Do(ctx, func() error {
		g := q.group.Load()
		if q.open.Err() != nil || g.term.Err() != nil {
			return nil
		}
		return g.Exclusively(ctx, func() error { return g.followResets(ctx) })
	})
}

// Config holds the rules of an open group.
type Config struct {
	// MaxAttempts returns the present limit of a broker's consumers. The group is locked meanwhile. If it is nil, the group
	// remembers Attempts and Order, and their zero values keep what it has; see package listing.
	MaxAttempts func() int
	Attempts    int
	// ByPriority refuses a group that has an order.
	ByPriority bool
	// MayExpire lets retention take the jobs of a group that remembers its habits.
	MayExpire bool
	// FromEnd starts a new group at the end of the topic.
	FromEnd bool
	Order   board.Order
	// Cluster and Broker go into check points. Default: the names in the store.
	Cluster, Broker string
	// DeadLetters is the topic for the dead letters, instead of the group's own. It may be "".
	DeadLetters string
	// LongNames accepts a group whose retry topic would be too long for the dialect. Its jobs come again in place.
	LongNames bool
}

// recall gives a queue the habits that it has asked for, or else those of its group. With an error, it has chosen the stricter
// ones that it knows. The caller holds the turn.
func (s *Service) recall(q *Queue, g *Group) error {
	order, orderErr := s.Tables.ChooseOrder(q.wish(), q.Order(), func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		showsOrder := func(j *board.Job) bool { return !g.mayBeFollower(j) }
		return g.HasReady() && slices.ContainsFunc(g.SelectJobs((*board.Job).IsBehindKey), showsOrder)
	})
	q.order.Store(uint32(order))
	attempts, attemptsErr := s.Tables.ChooseAttempts(q.wish())
	q.attempts.Store(int64(attempts))
	if orderErr == nil && order != q.config.Order { // Open has checked the order that was asked for
		orderErr = s.checkOrderFile(order)
	}
	return cmp.Or(orderErr, attemptsErr)
}

func (q *Queue) wish() listing.Wish {
	c := &q.config
	return listing.Wish{Key: q.key, Order: c.Order, Attempts: c.Attempts, ByPriority: c.ByPriority, MayExpire: c.MayExpire, Letters: c.DeadLetters}
}

// openQueues returns the open queues, in no order.
func (s *Service) openQueues() (all []*Queue) {
	for _, q := range s.queues.Range {
		all = append(all, q.(*Queue))
	}
	return all
}

// ErrDeleted ends the consumers of a deleted group.
var ErrDeleted = fmt.Errorf("the consumer group was deleted: %w", mappedfile.ErrClosed)
