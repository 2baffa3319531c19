package workqueue_test

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const groupsFile = "config/subscriptionGroup.json"

// putSteps puts messages with one key.
func (r *rig) putSteps(bodies ...string) {
	r.Helper()
	for _, body := range bodies {
		m := &message.Message{Topic: topic, Body: []byte(body)}
		r.ok(m.SetOrderKey("customer-7"))
		r.send(m)
	}
}

// startWithFile starts on a store that has a file.
func (r *rig) startWithFile(name, text string) {
	r.Helper()
	r.openStore()
	r.ok(r.store.Close(r.ctx))
	r.ok(r.disk.WriteFile(name, []byte(text)))
	r.openStore()
}

func (r *rig) refusal(o workqueue.Options) error {
	_, err := workqueue.Open(r.store, topic, group, &o)
	return err
}

func TestAGroupRemembersItsOrderAndItsAttempts(t *testing.T) {
	ways := map[string]func(*rig){
		"a close": func(r *rig) {
			r.ok(r.queue.Close(r.ctx))
			r.openQueue(topic, group)
		},
		"a restart": (*rig).restart,
		"a kill":    (*rig).kill,
		"an export": func(r *rig) {
			r.ok(r.store.Close(r.ctx))
			r.ok(r.move())
			r.start()
		},
	}
	for name, reopen := range ways {
		for _, byKey := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", by key ", byKey), func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.rules = workqueue.Options{Ordered: !byKey, OrderByKey: byKey, MaxAttempts: 2}
					r.start()
					r.rules = workqueue.Options{}
					reopen(r)
					r.putSteps("create", "update")
					r.ok(r.expect("create", 1).Retry(r.ctx, time.Hour))
					reopen(r)
					require.Empty(r, r.drain())
					r.jump(time.Hour)
					r.ok(r.expect("create", 2).Retry(r.ctx, time.Hour))
					require.Equal(r, []string{"update"}, r.drain())
					require.Equal(r, []string{"create"}, r.bodies(deadLetters))
				})
			})
		}
	}
}

// openLargeStore opens a store whose table of groups is too large to be saved for each new queue.
func (r *rig) openLargeStore(groups int) {
	var table config.SubscriptionGroups
	for i := range groups {
		name := fmt.Sprint("other", i)
		table.Table.Set(name, config.NewGroup(name))
	}
	r.openStore()
	r.ok(r.store.SaveTable(&table))
	synctest.Wait() // the first tick comes at once
}

// savedHabits returns the group's attributes in the file.
func (r *rig) savedHabits() map[string]string {
	var table config.SubscriptionGroups
	r.loadTable(&table)
	if g, known := table.Table.Get(group); known {
		return maps.Collect(g.Attributes.All())
	}
	return nil
}

// recoverStore kills the store, and then opens and closes it as storectl recover does.
func (r *rig) recoverStore() {
	r.ok(r.store.Abandon())
	r.options.HoldDelayed = true
	r.openStore()
	r.ok(r.store.Close(r.ctx))
	r.options.HoldDelayed = false
}

func TestHabitsThatALargeTableLacksSurviveAKill(t *testing.T) {
	for name, reopen := range map[string]func(*rig){
		"a kill":    (*rig).kill,
		"two kills": func(r *rig) { r.kill(); r.kill() },
		"recover":   func(r *rig) { r.recoverStore(); r.start() },
		"an export": func(r *rig) { r.ok(r.store.Abandon()); r.ok(r.move()); r.start() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.openLargeStore(11)
				r.rules = workqueue.Options{OrderByKey: true, MaxAttempts: 2}
				r.openQueue(topic, group)
				r.ok(r.queue.Close(r.ctx))
				r.rules = workqueue.Options{}
				r.openQueue(topic, group)
				r.putSteps("create", "update")
				r.ok(r.expect("create", 1).Retry(r.ctx, time.Hour))
				require.Empty(r, r.savedHabits())
				reopen(r)
				require.Empty(r, r.drain())
				r.jump(time.Hour)
				r.ok(r.expect("create", 2).Retry(r.ctx, time.Hour))
				require.Equal(r, []string{"update"}, r.drain())
				require.Len(r, r.savedHabits(), 3)
			})
		})
	}
}

func TestAToolProtectsJobsThatALargeTableDoesNotKnow(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openLargeStore(11)
		r.openQueue(topic, group)
		r.put(0, "unread")
		r.ok(r.store.Abandon())
		require.Empty(r, r.savedHabits())
		r.options.HoldDelayed = true
		r.openStore()
		r.expire()
		r.ok(r.store.Close(r.ctx))
		r.options.HoldDelayed = false
		r.start()
		require.Equal(r, []string{"unread"}, r.drain())
	})
}

func TestTheLogDoesNotBringBackAnOrderThatHasEnded(t *testing.T) {
	for name, end := range map[string]func(r *rig) error{
		"DropOrder": func(r *rig) error { return r.store.ConsumerGroup(group).DropOrder(r.ctx, topic) },
		"Delete":    func(r *rig) error { return r.store.ConsumerGroup(group).Delete(r.ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.openLargeStore(11)
				r.putSteps("create", "update")
				r.rules.OrderByKey = true
				r.openQueue(topic, group)
				r.ok(r.queue.Close(r.ctx))
				r.ok(end(r))
				r.rules.OrderByKey = false
				r.kill()
				require.Len(r, r.receive(2), 2)
			})
		})
	}
}

func TestATableThatTheProgramKeepsGetsTheOrderAtClose(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Tables = []config.Table{new(config.SubscriptionGroups)}
		r.rules.OrderByKey = true
		r.start()
		r.rules.OrderByKey = false
		r.restart()
		r.putSteps("create", "update")
		require.Len(r, r.receive(2), 1)
	})
}

func TestHabitsBelongToOneTopicAndEndWithTheGroup(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.openStore()
		r.openQueue("Other", group)
		r.rules.Ordered = false
		r.openQueue(topic, group)
		r.putSteps("create", "update")
		require.Len(r, r.receive(2), 2)

		r.ok(r.store.ConsumerGroup(group).Delete(r.ctx))
		r.ok(r.refusal(workqueue.Options{Ordered: true}))
		r.ok(r.store.ConsumerGroup(group).Delete(r.ctx))
		r.restart()
		require.Len(r, r.receive(2), 2)
	})
}

func TestGivingUpAnOrderTakesACall(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.rules = workqueue.Options{Ordered: true} // which keeps the order of each key
		r.restart()
		r.putSteps("create", "update")
		require.ErrorIs(r, r.store.ConsumerGroup(group).DropOrder(r.ctx, topic), workqueue.ErrInUse)
		r.ok(r.queue.Close(r.ctx))
		require.ErrorContains(r, r.refusal(workqueue.Options{OrderByKey: true}), "ordered by queue")
		require.ErrorContains(r, r.refusal(workqueue.Options{Priority: true}), "DropOrder")

		r.ok(r.store.ConsumerGroup(group).DropOrder(r.ctx, topic))
		r.rules = workqueue.Options{}
		r.kill()
		require.Len(r, r.receive(2), 2)
	})
}

func TestAGroupWithMessagesBehindKeysButNoStoredOrderIsRefused(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putSteps("create", "update")
		r.ok(r.expect("create", 1).Retry(r.ctx, time.Hour))
		require.Empty(r, r.drain())
		r.ok(r.store.Close(r.ctx))
		r.startWithFile(groupsFile, `{"subscriptionGroupTable":{"kitchen":{"groupName":"kitchen"}}}`) // as v0.5.0 leaves it
		require.ErrorContains(r, r.refusal(workqueue.Options{}), "open it once with Ordered or OrderByKey")
		r.openQueue(topic, group)
		require.Empty(r, r.drain())
	})
}

func TestAFIFOTopicIsOrderedByKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.startWithFile("config/topics.json", `{"topicConfigTable":{"Orders":{"topicName":"Orders","attributes":{"message.type":"FIFO"}}}}`)
		r.openQueue(topic, group)
		r.putSteps("create", "update", "delete")
		r.put(0, "without a key")
		r.ok(r.expect("create", 1).Retry(r.ctx, time.Hour))
		require.Equal(r, []string{"without a key"}, r.drain())

		r.ok(r.queue.Close(r.ctx))
		r.ok(r.store.ConsumerGroup(group).DropOrder(r.ctx, topic))
		r.restart()
		require.ElementsMatch(r, []string{"update", "delete"}, r.drain())
	})
}

func TestAGroupOfABrokerKeepsItsLimitOfRetries(t *testing.T) {
	bubble(t, func(r *rig) {
		r.startWithFile(groupsFile, `{"subscriptionGroupTable":{"kitchen":{"groupName":"kitchen","retryMaxTimes":0}}}`)
		r.openQueue(topic, group)
		r.put(0, "a")
		r.ok(r.expect("a", 1).Retry(r.ctx, 0))
		require.Empty(r, r.drain())
		require.Equal(r, []string{"a"}, r.bodies(deadLetters))
	})
}

func TestAnOrderThatCannotBeReadIsNotTakenForNone(t *testing.T) {
	for text, want := range map[string]string{
		`{"subscriptionGroupTable":{"kitchen":{"attributes":{"rocketstore.order.Orders":"keys"}}}}`: `"keys", want none, key or queue`,
		`{"subscriptionGroupTable":{"kitchen":{"attributes":{"rocketstore.attempts.Orders":"0"}}}}`: "want a positive number",
		`{"subscriptionGroupTable":{"kitchen":{"attri`:                                              "correct or remove the file",
	} {
		bubble(t, func(r *rig) {
			r.startWithFile(groupsFile, text)
			err := r.refusal(workqueue.Options{})
			require.ErrorContains(r, err, want)
			require.ErrorContains(r, err, groupsFile)
		})
	}
}

func TestAMistypedNameInAnOperatorsCallCreatesNothing(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.drain()
		typo, known := r.store.ConsumerGroup("kitchn"), r.store.ConsumerGroup(group)
		_, redriveGroup := typo.Redrive(r.ctx, topic)
		_, redriveTopic := known.Redrive(r.ctx, "orders")
		for i, err := range []error{
			typo.Reset(r.ctx, topic, time.Time{}), typo.Pause(r.ctx), typo.Resume(r.ctx), typo.SetRate(r.ctx, 5), typo.Delete(r.ctx),
			typo.DropOrder(r.ctx, topic), redriveGroup, known.Reset(r.ctx, "orders", time.Time{}), known.DropOrder(r.ctx, "orders"), redriveTopic,
		} {
			require.ErrorIs(r, err, rocketstore.ErrNotFound, i)
		}
		r.restart()
		require.Equal(r, []string{group}, r.store.ConsumerGroups(topic))
		require.Equal(r, []string{topic}, (*assembly.Store)(r.store).ConsumedTopics(group))
		var table config.SubscriptionGroups
		_, err := config.Load(r.disk, &table)
		r.ok(err)
		require.Equal(r, 1, table.Table.Len())

		r.openQueue("Empty", "new")
		r.ok(r.store.ConsumerGroup("new").Reset(r.ctx, "Empty", time.Time{}))
	})
}
