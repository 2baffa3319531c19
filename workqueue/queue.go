// Package workqueue hands the messages of a topic to workers, who acknowledge them singly and in any order. A job that is not
// acknowledged always comes again, also after a crash or a change of leader, until it becomes a dead letter.
//
//   - [Queue.Put] stores a job, perhaps with a time and a name, and [Queue.Repeat] keeps one coming.
//   - [Queue.Run] calls a handler for each job. [Queue.Receive] leaves the loop to you.
//   - [Queue.Get], [Queue.Find], [Queue.Wait] and [Queue.List] ask about jobs. [Queue.Cancel] and [Queue.RetryNow] change one.
//   - [Queue.Lease], [Queue.Ack] and [Queue.Resume] are for servers that pass jobs on to their clients.
//
// Any number of goroutines may share a [Queue] and its jobs. The state on disk is that of RocketMQ 5's POP consumption.
// docs/embed/workqueues.md says what is durable when.
package workqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Errors to test for with errors.Is.
var (
	// ErrExpired reports that a job's receipt has ended, and that the call has changed nothing. A receipt ends with its
	// invisible time, when the job is settled or cancelled, when the queue closes, and at a change of leader, a truncation, a trim or
	// a reset.
	ErrExpired = jobs.ErrExpired
	// ErrInUse reports that the store already has an open queue for this topic and group.
	ErrInUse = jobs.ErrInUse
	// ErrNotWaiting reports that [Queue.RetryNow] has found its job scheduled, unread or running.
	ErrNotWaiting = admin.ErrNotWaiting
)

// Options configure a [Queue]. The zero value, and nil, mean the defaults below.
//
// The group remembers MaxAttempts, Ordered and OrderByKey for its topic, and an Open without them keeps them. Open refuses options
// that would weaken an order; see [rocketstore.ConsumerGroup.DropOrder].
type Options struct {
	// Invisible is how long a worker has for a job, by the store's clock. Then the job comes again. Default 30 s.
	// [Queue.Run] extends it while a handler runs; it then only says how long a job waits after a crash.
	Invisible time.Duration
	// MaxAttempts is how often a job is handed out before it goes to the topic "%DLQ%" + group. Use math.MaxInt for no limit.
	// Default for a new group: 17, or one more than a retryMaxTimes that a broker has stored for it.
	MaxAttempts int
	// FromEnd starts a new group after the messages that the topic has at Open. A group that exists continues where it was.
	// Shortly after a restore from a backup, a group begins at the restored end, because the backup may have missed it.
	FromEnd bool
	// MayExpire lets the store's rules of retention delete the group's jobs, also those that wait for a retry or behind a key.
	// [rocketstore.GroupStatus].Missed counts them. By default no age and no limit takes an unfinished job, even while its queue is
	// closed; at a limit, puts fail instead. The choice holds until the next Open.
	MayExpire bool
	// Ordered hands out one job of each queue at a time. The next one follows when that job is acknowledged or a dead letter.
	Ordered bool
	// OrderByKey hands out one job of each key of a queue at a time, in order; see [message.Message.SetOrderKey]. A job that waits for
	// its retry blocks only its key. Messages without a key are not ordered. It excludes Ordered and Priority.
	// Default: on if the topic has the attribute message.type=FIFO.
	OrderByKey bool
	// Priority empties the queue with the highest id first; see [message.Message.SetPriority]. Retries come last. It excludes
	// Ordered and OrderByKey. Default: on if the topic has the attribute message.type=PRIORITY at Open, and the group has no order.
	Priority bool
	// Filter is a tag expression such as "paid || sent". The group passes over other messages for good. Default: all.
	// Open refuses what only looks like a list or a pattern, such as "paid, sent" or "order*".
	Filter string
	// Selector is an SQL92 condition on properties, such as "region = 'eu' AND price > 30"; see docs/operate/filters.md.
	// It works like Filter. If both are set, a message must pass both.
	Selector string
	// DeadLetters is a topic that gets the dead letters in its queue 0, instead of "%DLQ%" + group. Several queues may share it.
	// A letter is then a plain message of that topic: [Queue.Get] and [Queue.Wait] report the job as Dead, but no list, count,
	// cancellation or redrive of this group sees it. The choice holds until the next Open.
	DeadLetters string
	// Cluster and BrokerName are the names of a RocketMQ broker that may continue the store later. It ignores open jobs that
	// carry other names. Default: the names that a broker has left in the store, else DefaultCluster and the host name.
	Cluster, BrokerName string
}

func (o *Options) order() board.Order {
	switch {
	case o.Ordered:
		return board.ByQueue
	case o.OrderByKey:
		return board.ByKey
	}
	return board.Unordered
}

// Queue is one consumer group's work on all queues of one topic.
type Queue struct {
	core    *jobs.Queue
	request jobs.Request
	store   *rocketstore.Store
	topic   string
	group   string
	repeats repeats
	late    lateHandlers
	logger  *slog.Logger // names the topic and the group
}

// Open starts or continues the work of a group. A new group starts at the oldest message, and the topic need not exist yet.
// Open refuses a read-only store, and names whose retry topic "%RETRY%" + group + "_" + topic would be too long.
// Topic and group may have 119 bytes together. In a store of dialect 5.3, every valid topic and group fit.
func Open(store *rocketstore.Store, topic, group string, o *Options) (*Queue, error) {
	q, err := open(store, topic, group, cmp.Or(o, &Options{}))
	if err != nil {
		return nil, fmt.Errorf("open the work queue of topic %.300q and group %.300q: %w", names.Original(topic), names.Original(group), err)
	}
	return q, nil
}

func open(store *rocketstore.Store, topic, group string, o *Options) (q *Queue, err error) {
	switch {
	case store == nil:
		return nil, errors.New("the store is nil")
	case o.MaxAttempts < 0:
		return nil, fmt.Errorf("MaxAttempts is %d, want 0 or more", o.MaxAttempts)
	case o.Priority && o.Ordered:
		return nil, errors.New("the options Priority and Ordered exclude each other: an ordered group reads its queues in turn")
	case o.Priority && o.OrderByKey:
		return nil, errors.New("the options Priority and OrderByKey exclude each other: a priority would let a job overtake its key")
	case o.Ordered && o.OrderByKey:
		return nil, errors.New("the options Ordered and OrderByKey exclude each other: the first orders whole queues, the second only keys")
	}
	if err := checkDuration("Invisible", o.Invisible); err != nil {
		return nil, err
	}
	if len(topic) > names.MaxQueueTopic || len(group) > names.MaxQueueTopic { // before the logger copies them
		return nil, cmp.Or(names.CheckTopic(topic), names.CheckGroup(group))
	}
	service := (*assembly.Store)(store).Jobs()
	q = &Queue{
		store:   store,
		topic:   topic,
		group:   group,
		request: jobs.Request{Invisible: cmp.Or(o.Invisible, 30*time.Second), Resumable: true},
		logger:  service.Logger.With("topic", topic, "group", group),
	}
	if err := o.setFilters(&q.request); err != nil {
		return nil, err
	}
	q.core, err = service.Open(topic, group, jobs.Config{
		Attempts: o.MaxAttempts, Order: o.order(), ByPriority: o.Priority, FromEnd: o.FromEnd, Cluster: o.Cluster, Broker: o.BrokerName,
		MayExpire: o.MayExpire, DeadLetters: o.DeadLetters,
	})
	if err == nil && q.core.Order() == board.Unordered {
		q.request.Priority = service.ListedPriority(topic, group, o.Priority)
	}
	return q, err
}

const maxDuration = 3653 * 24 * time.Hour

func checkDuration(what string, d time.Duration) error {
	if d < 0 || d > maxDuration {
		return fmt.Errorf("%s is %v, want 0 to ten years", what, d)
	}
	return nil
}

// Close ends all Job values and saves the group's progress. Once ctx has ended, it gives up after five seconds without progress.
// Jobs in flight come again when their invisible time is over. After an error the queue is closed too, and acknowledged jobs may repeat.
// A second call does nothing. [rocketstore.Store.Close] closes the store's queues.
func (q *Queue) Close(ctx context.Context) error { return q.core.Close(ctx) }
