package storetest

import (
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// withTopicRules gives some topics their rules, beside those of the store.
func withTopicRules(store rocketstore.Retention, topics map[string]rocketstore.TopicRules) func(*rocketstore.Options) {
	store.Topic = func(topic string) rocketstore.TopicRules { return topics[topic] }
	return func(o *rocketstore.Options) { o.Retention = store }
}

func usedShare(percent int64) func() (mappedfile.Usage, error) {
	return func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: percent, Total: 100}, nil }
}

// bytesOf returns the size of the records that the first queues of a topic serve.
func (d *depot) bytesOf(topic string) (bytes int64) {
	for id := range int32(3) {
		for r, err := range d.Messages(topic, id, rocketstore.FromOldest) {
			require.NoError(d, err)
			bytes += int64(r.Size)
		}
	}
	return bytes
}

func TestATopicOutlivesTheAgeOfTheStore(t *testing.T) {
	const age = time.Minute
	ages := map[string]rocketstore.TopicRules{"Audit": {MaxAge: rocketstore.Forever}, "Orders": {MaxAge: 4 * age}, "Short": {MaxAge: time.Second}}
	for name, rules := range map[string]rocketstore.Retention{"plain": {}, "a full disk": {DiskRatio: 0.5, Usage: usedShare(60)}} {
		rules.MaxAge = age
		inDepot(t, withTopicRules(rules, ages), func(d *depot) {
			lines := map[string][]line{}
			for range 2 { // the last ones lie in the last segment
				d.fill(3)
				for _, topic := range []string{"Audit", "Orders", "Short", "Other"} {
					lines[topic] = append(lines[topic], putLine(d, d.Store, topic, 100))
				}
			}
			time.Sleep(age / 3)
			d.requireLines(lines["Other"], lines["Short"])
			time.Sleep(2*age + age/2)
			d.requireLines(append(lines["Audit"], lines["Orders"]...), lines["Other"])
			_, err := d.Expire(d.Context(), rocketstore.ExpireOptions{OlderThan: time.Second})
			require.NoError(d, err, name)
			d.requireLines(lines["Orders"], nil)
			time.Sleep(2 * age)
			d.requireLines(lines["Audit"], lines["Orders"])
			d.requireBound(lines["Audit"])
		})
	}
}

func TestAForeverTopicStaysInAStoreThatTrimsItsLastSegment(t *testing.T) {
	rules := rocketstore.Retention{MaxAge: time.Second, MaxBytes: depotSegment}
	inDepot(t, withTopicRules(rules, map[string]rocketstore.TopicRules{"Audit": {MaxAge: rocketstore.Forever}}), func(d *depot) {
		audit, other := putLine(d, d.Store, "Audit", 100), putLine(d, d.Store, "Other", 100)
		time.Sleep(time.Minute)
		d.requireLines([]line{audit}, []line{other})
	})
}

func TestTheAgeOfTheStoreHoldsInSegmentsThatALongerTopicFills(t *testing.T) {
	rules := withTopicRules(rocketstore.Retention{MaxAge: time.Minute}, map[string]rocketstore.TopicRules{"Busy": {MaxAge: rocketstore.Forever}})
	inDepot(t, rules, func(d *depot) {
		others := d.sprinkle("Other", 3, 100)
		time.Sleep(2 * time.Minute)
		require.Len(d, bodies(d.T, d.Store, "Busy", 0), 3*16)
		require.Empty(d, bodies(d.T, d.Store, "Other", 0))
		require.Zero(d, d.start(), "a copy would free nothing")
		require.Zero(d, others[0].found(d, d.Store))
	})
}

func TestAFastProducerStaysNearTheLimitOfItsTopic(t *testing.T) {
	const limit, size = 80_000, 500
	ways := map[string]func(*depot, *message.Message) error{
		"Put": func(d *depot, m *message.Message) error {
			_, err := d.Put(d.Context(), m)
			return err
		},
		"PutBatch": func(d *depot, m *message.Message) error {
			_, err := d.PutBatch(d.Context(), []*message.Message{m})
			return err
		},
		"the sends of a broker": func(d *depot, m *message.Message) error {
			outcomes := make([]change.Outcome, 1)
			(*assembly.Store)(d.Store).PutEach(d.Context(), []message.Message{*m}, outcomes, assembly.Fresh)
			return outcomes[0].Err
		},
		"Batch": func(d *depot, m *message.Message) error {
			b := d.NewBatch()
			b.Put(m)
			_, err := b.Commit(d.Context())
			return err
		},
	}
	for name, put := range ways {
		inDepot(t, withTopicRules(rocketstore.Retention{}, map[string]rocketstore.TopicRules{"Tenant": {MaxBytes: limit}}), func(d *depot) {
			other := putLine(d, d.Store, "Other", 100)
			for i := range 1200 {
				require.NoError(d, put(d, &message.Message{Topic: "Tenant", QueueID: int32(i % 3), Body: make([]byte, size+i%7)}), name)
				if i%50 == 0 {
					require.LessOrEqual(d, d.bytesOf("Tenant"), int64(limit+limit/8), name)
				}
				if i == 600 {
					d.restart()
				}
			}
			time.Sleep(time.Minute)
			require.InDelta(d, limit-limit/64, d.bytesOf("Tenant"), limit/64, name)
			for id := range int32(3) {
				require.InDelta(d, limit/3/(size+100), len(bodies(d.T, d.Store, "Tenant", id)), 2, "the oldest go, whatever their queue")
			}
			d.requireLines([]line{other}, nil)
			start, end := d.Bounds()
			require.Less(d, end-start, int64(5*depotSegment))
		})
	}
}

func TestConcurrentProducersStayNearTheLimitOfATopicThatAGroupKeeps(t *testing.T) {
	const limit, producers = 80_000, 16
	rules := withTopicRules(rocketstore.Retention{RefuseWhenFull: true}, map[string]rocketstore.TopicRules{"Tenant": {MaxBytes: limit}})
	inDepot(t, rules, func(d *depot) {
		d.SetConsumerOffset("Tenant", "slow", 0, 0)
		m := func() *message.Message { return &message.Message{Topic: "Tenant", Body: make([]byte, 400)} }
		var all sync.WaitGroup
		for range producers {
			all.Go(func() {
				for err := error(nil); err == nil; {
					_, err = d.Put(d.Context(), m())
				}
			})
		}
		all.Wait()
		require.GreaterOrEqual(d, d.bytesOf("Tenant"), int64(limit))
		require.LessOrEqual(d, d.bytesOf("Tenant"), int64(limit+limit/8+producers*500))
		timed := m()
		timed.SetDeliverAt(time.Now().Add(time.Second))
		for _, refused := range []*message.Message{m(), timed} {
			_, err := d.Put(d.Context(), refused)
			require.ErrorIs(d, err, rocketstore.ErrDiskFull)
			require.Regexp(d, "topic Tenant .*slow", err.Error())
		}
		require.NoError(d, d.tryPut())
		require.NoError(d, d.Err())
		d.SetConsumerOffset("Tenant", "slow", 0, 50)
		d.put(m())
	})
}

func TestAFullTopicRefusesAWholeBatchButReportsADuplicateFirst(t *testing.T) {
	rules := withTopicRules(rocketstore.Retention{RefuseWhenFull: true}, map[string]rocketstore.TopicRules{"Tenant": {MaxBytes: 8000}})
	inDepot(t, rules, func(d *depot) {
		d.SetConsumerOffset("Tenant", "slow", 0, 0)
		commit := func(id string, messages int) error {
			b := d.NewBatch()
			b.IfNew(id)
			for range messages {
				b.Put(&message.Message{Topic: "Tenant", Body: make([]byte, 900)})
				b.Put(&message.Message{Topic: "Other"})
			}
			_, err := b.Commit(d.Context())
			return err
		}
		require.ErrorContains(d, commit("large", 9), "too large for topic Tenant")
		require.NoError(d, commit("first", 6))
		require.ErrorIs(d, commit("second", 6), rocketstore.ErrDiskFull)
		require.ErrorIs(d, commit("first", 6), rocketstore.ErrDuplicate)
		require.Len(d, bodies(d.T, d.Store, "Other", 0), 6)
	})
}

func TestTheLimitOfATopicCountsWhatAGroupMissesAndFollowsItsRules(t *testing.T) {
	rules := withTopicRules(rocketstore.Retention{KeepUnconsumed: true}, map[string]rocketstore.TopicRules{"Busy": {MaxBytes: depotSegment}})
	inDepot(t, rules, func(d *depot) {
		d.SetConsumerOffset("Busy", "slow", 0, 0)
		d.fill(3)
		status, err := d.ConsumerGroup("slow").Status(d.Context(), "Busy")
		require.NoError(d, err)
		left := len(bodies(d.T, d.Store, "Busy", 0))
		require.EqualValues(d, 3*16-left, status.Missed)
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{Topic: func(string) rocketstore.TopicRules {
			return rocketstore.TopicRules{MaxBytes: math.MaxInt64}
		}}))
		d.fill(2)
		time.Sleep(time.Minute)
		require.Len(d, bodies(d.T, d.Store, "Busy", 0), left+2*16)
	})
}

func TestAPutBelowTheLimitOfItsTopicAllocatesNothing(t *testing.T) {
	inDepot(t, withTopicRules(rocketstore.Retention{}, map[string]rocketstore.TopicRules{"Tenant": {MaxBytes: 1 << 30}}), func(d *depot) {
		for _, m := range []*message.Message{{Topic: "Tenant"}, {Topic: "Other"}} {
			d.put(m)
			require.Zero(d, testing.AllocsPerRun(200, func() { _, _ = d.Put(d.Context(), m) }))
		}
	})
}

func TestDropFinishedWaitsForEveryGroupAndSparesATopicWithoutOne(t *testing.T) {
	drops := rocketstore.TopicRules{DropFinished: true}
	inDepot(t, withTopicRules(rocketstore.Retention{}, map[string]rocketstore.TopicRules{"T": drops, "Unread": drops}), func(d *depot) {
		for body := range strings.FieldsSeq("a b c d") {
			d.put(&message.Message{Topic: "T", Body: []byte(body)})
			d.put(&message.Message{Topic: "Unread", Body: []byte(body)})
		}
		d.put(&message.Message{Topic: "T", QueueID: 1, Body: []byte("e")})
		require.NoError(d, d.Sync())
		d.SetConsumerOffset("T", "fast", 0, 4)
		d.SetConsumerOffset("T", "slow", 0, 2)
		time.Sleep(2 * time.Second)
		require.NoError(d, d.Abandon())
		d.open()
		require.Equal(d, []string{"c", "d"}, bodies(d.T, d.Store, "T", 0))
		require.Equal(d, []string{"e"}, bodies(d.T, d.Store, "T", 1))
		require.Len(d, bodies(d.T, d.Store, "Unread", 0), 4)
		at, _ := d.ConsumerOffset("T", "slow", 0)
		require.EqualValues(d, 2, at, "a kill sets no group back to what is gone")
	})
}
