package listing

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/lazy"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Listing is what RocketMQ must find in its tables. It drops the check points of an unknown topic or group, and serves no
// unknown retry topic. So a group's listing is saved before the records that need it, unless [Tables.MayWait].
type Listing struct {
	pops.Key
	Open, Ordered bool
	// Queues is the number of queues of the group's topic.
	Queues int32
	// Retries and Dead report that the group has such copies, or is about to store one.
	Retries, Dead bool
	// Letters is the topic that the open group has chosen for its dead letters, or "".
	Letters string
	// Urgent reports that the group has had jobs to record. Until then, the save may follow a moment later.
	Urgent bool
}

// Lister enters what a table lacks, and saves it. first is true until it has succeeded for an open group.
type Lister func(l Listing, first bool) error

// TableFiles loads and saves the tables of config/.
type TableFiles interface {
	// LoadTable fails with errors.ErrUnsupported if the program keeps the table in memory.
	LoadTable(t config.Table) error
	SaveTable(t config.Table) error
}

// GroupsEditor changes the table of groups, and saves it if edit reports a change. It fails with errors.ErrUnsupported if the
// program keeps the table.
type GroupsEditor func(ctx context.Context, edit func(*config.SubscriptionGroups) bool) error

// Store is what the tables need of the store.
type Store interface {
	Encoder() *change.Encoder
	Reader() *reader.Reader
	// QueuesBackward yields the queues of a topic by falling id.
	QueuesBackward(topic string) iter.Seq[*consumequeue.Queue]
}

// Options configure [Tables].
type Options struct {
	FS      mappedfile.FS
	Reserve *reserve.Reserve // may be nil
	// IsDeleted reports whether a queue has had no message since its topic was deleted.
	IsDeleted func(*consumequeue.Queue) bool
	// Lock is held while the table of topics is edited.
	Lock       sync.Locker
	Files      TableFiles
	EditGroups GroupsEditor
	// Shared reports that the program or a broker group writes the tables too.
	Shared bool
}

// Tables reads and edits the tables of topics and groups. It is safe for concurrent use.
type Tables struct {
	// OpenGroups yields the groups that are open, and whether each is ordered by queue. Set it before the first edit.
	OpenGroups iter.Seq2[pops.Key, bool]

	opts     Options
	store    Store
	lister   atomic.Pointer[Lister] // see UseLister
	brokered atomic.Bool            // a broker has decided how many queues the topics have

	setup        lazy.Value[setup]
	listedGroups lazy.Value[listedGroups]
	entries      lazy.Value[*entries] // used with opts.Lock held
	unentered    sync.Map             // the groups that the tables may lack: pops.Key to a new *Listing
	newHabits    sync.Map             // the values that the table lacks so far: habit to string
	large        atomic.Bool          // the table of groups had more than cheapGroups when it was last read
	keptHabits   atomic.Bool          // the last save has found that the program keeps the table of groups
}

// New returns the tables of a store.
func New(store Store, o Options) *Tables {
	ts := &Tables{opts: o, store: store}
	ts.setup.Load, ts.listedGroups.Load = ts.loadSetup, ts.loadGroups
	ts.entries.Load = func() (*entries, error) { return new(entries), nil }
	return ts
}

// UseLister replaces Options.opts.Files until undo is called. A broker keeps the tables in memory, and would overwrite other edits.
func (ts *Tables) UseLister(l Lister) (undo func()) {
	ts.lister.Store(&l)
	ts.brokered.Store(true)
	return func() { ts.lister.CompareAndSwap(&l, nil) }
}

// Lister returns the lister in use, or nil.
func (ts *Tables) Lister() *Lister { return ts.lister.Load() }

// setup is what the table of topics says about all work queues. A broker lists a topic for each of its names.
type setup struct {
	clusters, brokers []string
	types             map[string]string // message.type by topic
}

// listedGroups is what the table of groups says about work queues.
type listedGroups struct {
	special map[string]*config.Group // the attributes and the retries of the groups that differ from a new one
}

// PointNames are what RocketMQ must find in a check point to honour it.
type PointNames struct{ ReviveTopic, Broker string }

// ReloadTables drops what is known of the tables. It never waits.
func (ts *Tables) ReloadTables() {
	ts.setup.Outdate()
	ts.ReloadGroups()
}

// ReloadGroups is ReloadTables after a change of only the groups.
func (ts *Tables) ReloadGroups() {
	ts.entries.Outdate()
	ts.listedGroups.Outdate()
}

func (ts *Tables) loadSetup() (setup, error) {
	var topics config.Topics
	err := ts.readTable(&topics)
	found := setup{types: map[string]string{}}
	for topic, t := range topics.Table.All() {
		if name, ok := strings.CutPrefix(topic, names.RevivePrefix); ok {
			found.clusters = append(found.clusters, name)
		} else if name, ok := strings.CutPrefix(topic, names.MemberPrefix); ok {
			found.brokers = append(found.brokers, name)
		} else if kind, ok := t.Attributes.Get("message.type"); ok {
			found.types[topic] = kind
		}
	}
	return found, err
}

func (ts *Tables) loadGroups() (listedGroups, error) {
	var groups config.SubscriptionGroups
	if err := ts.readTable(&groups); err != nil {
		return listedGroups{}, err
	}
	listed, plain := listedGroups{map[string]*config.Group{}}, config.NewGroup("")
	count := 0
	for name, g := range groups.Table.All() {
		count += max(1, countWorkQueues(g))
		if g.Attributes.Len() > 0 || g.RetryMaxTimes != plain.RetryMaxTimes {
			listed.special[name] = &config.Group{Attributes: g.Attributes, RetryMaxTimes: g.RetryMaxTimes}
		}
	}
	ts.large.Store(count > cheapGroups)
	return listed, nil
}

func countWorkQueues(g *config.Group) (n int) {
	for attribute := range g.Attributes.All() {
		if strings.HasPrefix(attribute, expiryAttribute) {
			n++
		}
	}
	return n
}

// readTable loads a table, from its file if the program keeps it in memory.
func (ts *Tables) readTable(t config.Table) error {
	err := ts.opts.Files.LoadTable(t)
	if errors.Is(err, errors.ErrUnsupported) {
		err = ownFiles{ts.opts.FS}.LoadTable(t)
	}
	return err
}

// ChooseNames returns the configured names for check points, or else those of the newest one, which may be nil.
func (ts *Tables) ChooseNames(cluster, broker string, newest *pops.Point) PointNames {
	found, _ := ts.setup.Get() // the opening of a group logs a failure
	choose := func(listed []string, used string) string {
		if len(listed) == 0 || slices.Contains(listed, used) {
			return used
		}
		return listed[0]
	}
	used := cmp.Or(newest, &pops.Point{Series: new(pops.Series)})
	host, _ := os.Hostname() // RocketMQ has the same defaults
	cluster = cmp.Or(cluster, choose(found.clusters, strings.TrimPrefix(used.Place.Topic, names.RevivePrefix)), "DefaultCluster")
	return PointNames{names.RevivePrefix + cluster, cmp.Or(broker, choose(found.brokers, used.Broker), host, "DEFAULT_BROKER")}
}

// Of returns the listing that the queues of a group need.
func (ts *Tables) Of(k pops.Key, ordered bool) Listing {
	rd := ts.store.Reader()
	exists := func(q *consumequeue.Queue) bool { return q != nil && !ts.opts.IsDeleted(q) }
	l := Listing{Key: k, Ordered: ordered, Retries: exists(rd.Queue(k.TopicOf(pops.FromRetry), 0)), Dead: exists(rd.Queue(k.DeadLetters(), 0))}
	for q := range ts.store.QueuesBackward(k.Topic) {
		if exists(q) {
			l.Queues = max(q.ID(), q.ID()+1) // the highest id must not overflow
			break
		}
	}
	return l
}

// HasRetryTopic reports whether the dialect can store a group's retry copies.
func (ts *Tables) HasRetryTopic(k pops.Key) bool {
	return len(k.TopicOf(pops.FromRetry)) <= ts.store.Encoder().Dialect.MaxRetryTopicLength
}

// loadBoth loads the tables of topics and groups.
func (ts *Tables) loadBoth(files TableFiles) (*config.Topics, *config.SubscriptionGroups, error) {
	header := config.Header{Line: ts.store.Encoder().Dialect.Name}
	topics, groups := &config.Topics{Header: header}, &config.SubscriptionGroups{Header: header}
	return topics, groups, errors.Join(files.LoadTable(topics), files.LoadTable(groups))
}

// TypeOf returns the message.type of a topic, or "".
func (ts *Tables) TypeOf(topic string) (string, error) {
	found, err := ts.setup.Get()
	return found.types[topic], err
}

// GroupOf returns the attributes and the retries of a group. It returns nil if they are those of a new group.
func (ts *Tables) GroupOf(name string) (*config.Group, error) {
	listed, err := ts.listedGroups.Get()
	return listed.special[name], err
}
