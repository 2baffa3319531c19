package gapped

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// The sizes of the stores' files. The log has three segments, and each queue has one file.
const (
	SegmentSize      = 96 << 10
	QueueSegmentSize = 6000
	IndexSlots       = 50
	IndexEntries     = 4000
)

// Names in the stores. Every queue has the id 0.
const (
	Light     = names.LightQueuePrefix + "many" // has the messages of the topic Many
	Delayed   = "Delayed"                       // receives the messages of the schedule
	Committed = "Committed"                     // receives the half messages
	Producer  = "payers"                        // the group that sent the half messages
	Group     = "readers"                       // has read the topic EndRead to its end
)

// Rounds is how many messages each ordinary topic got.
const Rounds = 240

// Loses reports whether a store loses the message at a queue offset. The name of a topic describes its gaps.
func Loses(topic string, i int64) bool {
	switch topic {
	case "Start":
		return i < 2
	case "Middle":
		return i == 5
	case "Many", Light:
		return i%3 == 1
	case "Long": // crosses the border between two segments
		return 10 <= i && i <= 200
	case "Late": // in the second segment, where a binary search of the queue begins
		return 115 <= i && i <= 130
	case "End", "EndRead":
		return i >= Rounds-2
	case names.ScheduleTopic, names.HalfTopic:
		return i == 0 || i == 2 || i == 7
	case names.OpTopic:
		return i == 1
	}
	return false
}

// Message is a message that was put.
type Message struct {
	Topic    string
	Offset   int64 // in its queue
	Body     string
	physical int64 // in the first store
}

// Store is a closed store and the messages that consumers must get from it.
type Store struct {
	Dir      string
	Messages []Message // in log order
	tb       testing.TB
}

// Options returns the options that open the stores.
func Options() *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: SegmentSize, QueueSegmentSize: QueueSegmentSize, IndexSlots: IndexSlots, IndexEntries: IndexEntries,
		HoldDelayed: true, DelayLevels: "1s",
	}
}

// Of returns the messages of a topic.
func (s *Store) Of(topic string) (messages []Message) {
	for _, m := range s.Messages {
		if m.Topic == topic {
			messages = append(messages, m)
		}
	}
	return messages
}

// Topics returns the topics that consumers read and that have messages, sorted.
func (s *Store) Topics() (topics []string) {
	for _, m := range s.Messages {
		if !names.ReadByStore(m.Topic) && !slices.Contains(topics, m.Topic) {
			topics = append(topics, m.Topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// Empty returns the place for a new store.
func Empty(tb testing.TB) *Store {
	return &Store{Dir: filepath.Join(golden.TempDir(tb), "store"), tb: tb}
}

// Whole returns a store that has lost nothing yet.
func Whole(tb testing.TB) *Store {
	s := Empty(tb)
	s.with(Options(), func(store *rocketstore.Store) {
		s.putWaiting(store)
		for i := range Rounds {
			for _, topic := range []string{"Start", "Middle", "Many", "Long", "Late", "End", "EndRead"} {
				m := &message.Message{Topic: topic, Body: fmt.Appendf(nil, "%s-%d", topic, i)}
				require.NoError(tb, m.SetTag([]string{"even", "odd"}[i%2]))
				require.NoError(tb, m.SetKeys("k"))
				if topic == "Many" {
					s.set(m, message.PropertyMultiDispatch, Light)
					s.set(m, message.PropertyMultiQueueOffset, strconv.Itoa(i))
				}
				s.put(store, topic, m)
			}
		}
		last := &message.Message{Topic: "Last", Body: []byte("Last-0")} // so that no damage is at the end of the log
		require.NoError(tb, last.SetKeys("k"))
		s.put(store, "Last", last)
		store.SetConsumerOffset("EndRead", Group, 0, Rounds)
	})
	return s
}

// putWaiting puts 8 delayed and 8 half messages. It commits the half messages 1 and 4, and between them rolls back 3.
func (s *Store) putWaiting(store *rocketstore.Store) {
	var halves []rocketstore.PutResult
	for i := range 8 {
		m := &message.Message{Topic: Delayed, Body: fmt.Append(nil, "delayed-", i)}
		m.SetDelayLevel(1)
		s.put(store, names.ScheduleTopic, m)
		m = &message.Message{Topic: Committed, Body: fmt.Append(nil, "half-", i), SysFlag: message.FlagPrepared, BornTimestamp: time.Now().UnixMilli()}
		s.set(m, message.PropertyProducerGroup, Producer)
		s.set(m, message.PropertyTransactionPrepared, "true")
		halves = append(halves, s.put(store, names.HalfTopic, m))
	}
	for _, i := range []int{1, 3, 4} {
		r, err := store.EndTransaction(s.tb.Context(), rocketstore.TransactionEnd{
			ProducerGroup: Producer, PreparedOffset: halves[i].PhysicalOffset, Number: halves[i].QueueOffset, Commit: i != 3,
		})
		require.NoError(s.tb, err)
		if i != 3 {
			s.Messages = append(s.Messages, Message{Committed, r.QueueOffset, fmt.Sprint("half-", i), r.PhysicalOffset})
		}
	}
	for r, err := range store.Messages(names.OpTopic, 0, 0) {
		require.NoError(s.tb, err)
		s.Messages = append(s.Messages, Message{names.OpTopic, r.QueueOffset, string(r.Body), r.PhysicalOffset})
	}
}

// set sets a property that is reserved for the system.
func (s *Store) set(m *message.Message, name, value string) {
	var err error
	m.Properties, err = m.Properties.Set(name, value)
	require.NoError(s.tb, err)
}

// put stores a message that goes into a queue of topic.
func (s *Store) put(store *rocketstore.Store, topic string, m *message.Message) rocketstore.PutResult {
	stored, err := (*assembly.Store)(store).Put(s.tb.Context(), m, assembly.Fresh) // its result has the queue offset of a waiting record too
	r := rocketstore.PutResult(stored)
	require.NoError(s.tb, err)
	s.Messages = append(s.Messages, Message{topic, r.QueueOffset, string(m.Body), r.PhysicalOffset})
	if m.Property(message.PropertyMultiDispatch) != "" {
		s.Messages = append(s.Messages, Message{Light, r.QueueOffset, string(m.Body), r.PhysicalOffset})
	}
	return r
}

// with opens the store, calls f, and closes the store.
func (s *Store) with(o *rocketstore.Options, f func(*rocketstore.Store)) {
	store, err := rocketstore.Open(s.Dir, o)
	require.NoError(s.tb, err)
	f(store)
	require.NoError(s.tb, store.Close(s.tb.Context()))
}

// Damage changes one byte in the body of each message that [Loses] names.
func (s *Store) Damage() *Store {
	const bodyAt = 88
	for _, m := range s.Messages {
		if Loses(m.Topic, m.Offset) {
			s.write(m.physical+bodyAt, []byte{'#'})
		}
	}
	return s.forget(func(m Message) bool { return Loses(m.Topic, m.Offset) })
}

// write overwrites bytes of one segment of the log.
func (s *Store) write(physical int64, b []byte) {
	s.writeFile(s.segment(physical), physical%SegmentSize, b)
}

func (s *Store) writeFile(name string, offset int64, b []byte) {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	require.NoError(s.tb, err)
	_, err = f.WriteAt(b, offset)
	require.NoError(s.tb, err)
	require.NoError(s.tb, f.Close())
}

// segment returns the path of the log file that holds a physical offset.
func (s *Store) segment(physical int64) string {
	return filepath.Join(s.Dir, "commitlog", mappedfile.SegmentName(physical-physical%SegmentSize))
}

// forget removes lost messages from those that consumers must get.
func (s *Store) forget(lost func(Message) bool) *Store {
	s.Messages = slices.DeleteFunc(s.Messages, lost)
	return s
}
