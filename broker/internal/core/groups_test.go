package core

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/message"
)

// tryPull makes a pull as the front does.
func (p *popper) tryPull(r PullRequest) (Pulled, error) {
	r.Group, r.Count, r.OwnFilter, r.MaxBytes = p.Group, 32, true, 1<<20
	who := *p.who
	pull, err := p.Reads.Pull(p.Context(), &who, &r)
	if err != nil {
		return Pulled{}, err
	}
	if got, err := pull.Read(p.Context(), nil); err != nil || got.Status != NothingNew || !pull.MayWait() {
		return got, err
	}
	if err := pull.Park(); err != nil || !pull.Wait(p.Context()) {
		return Pulled{}, err
	}
	return pull.Read(p.Context(), nil)
}

// pullAll reads and commits queue 0 of a topic, and compares the bodies with their attempts.
func (p *popper) pullAll(topic, want string) (records []commitlog.Record) {
	p.Helper()
	var words []string
	at, _ := p.store.ConsumerOffset(topic, p.Group, 0)
	for {
		got, err := p.tryPull(PullRequest{Topic: topic, Offset: at, Commits: true, CommitOffset: at})
		require.NoError(p, err)
		for b := got.Records; len(b) > 0; {
			r, err := commitlog.Decode(b)
			require.NoError(p, err)
			records, words, b = append(records, r), append(words, fmt.Sprintf("%s%d", r.Body, r.ReconsumeTimes+1)), b[r.Size:]
		}
		at = got.Next
		if got.Status == NothingNew {
			require.Equal(p, want, strings.Join(words, " "))
			return records
		}
	}
}

func (p *popper) sendBack(r commitlog.Record, level int32) {
	require.NoError(p, p.Retries.Retry(p.Context(), p.who, &RetryRequest{Group: p.Group, Offset: r.PhysicalOffset, Level: level, MaxRetries: 16}))
}

func (p *popper) reset(at int64) error {
	_, _, err := p.Offsets.Reset(p.Context(), p.who, &ResetRequest{Topic: "T", Group: p.Group, Time: at, Force: true, Queue: -1, Store: true})
	return err
}

func (p *popper) saveGroup(edit func(*config.Group)) error {
	g := config.NewGroup(p.Group)
	edit(g)
	return p.Groups.Save(p.Context(), p.who, []*config.Group{g})
}

func (p *popper) saveTopic(queues, perm int32) error {
	return p.Topics.Save(p.Context(), p.who, []meta.TopicSpec{{Name: "T", ReadQueueNums: queues, WriteQueueNums: queues, Perm: perm}})
}

func (p *popper) retrying(topic string) int64 {
	s, err := p.store.ConsumerGroup(p.Group).Status(p.Context(), topic)
	require.NoError(p, err)
	return s.Retrying
}

// closingHost is a broker whose next settings forbid reading.
type closingHost struct {
	lonelyHost
	next Settings
}

func (h closingHost) Reconfigure(context.Context, string) (*Settings, string, error) {
	h.next.Permission = config.PermWrite
	return &h.next, "", nil
}

// waitAs waits for the second message of queue 1, and reports whether a message has come.
func (p *popper) waitAs(kind string) (bool, error) {
	if strings.HasSuffix(kind, "pull") {
		r := PullRequest{Topic: "T", QueueID: 1, Offset: 1, Wait: time.Minute}
		if kind == "selecting pull" {
			r.SQL, r.Expression = true, "TAGS <> 'x'"
		}
		got, err := p.tryPull(r)
		return got.Status == Found && err == nil, err
	}
	p.Wait = time.Minute
	got, err := p.begin().Wait(p.Context())
	return len(got) > 0, err
}

func TestEveryChangeReachesEveryKindOfWaiting(t *testing.T) {
	changes := map[string]func(p *popper) error{
		"harmless":         func(p *popper) error { return p.saveTopic(3, 6) },
		"group disabled":   func(p *popper) error { return p.saveGroup(func(g *config.Group) { g.ConsumeEnable = false }) },
		"paused in store":  func(p *popper) error { return p.store.ConsumerGroup("G").Pause(p.Context()) },
		"group deleted":    func(p *popper) error { return p.Groups.Delete(p.Context(), p.who, "G", true) },
		"deleted in store": func(p *popper) error { return p.store.ConsumerGroup("G").Delete(p.Context()) },
		"topic closed":     func(p *popper) error { return p.saveTopic(2, config.PermWrite) },
		"queue removed":    func(p *popper) error { return p.saveTopic(1, 6) },
		"topic forbidden": func(p *popper) error {
			_, err := p.Groups.MayPull(p.Context(), p.who, "G", "T", new(false))
			return err
		},
		"broker closed": func(p *popper) error {
			_, err := p.Admin.Configure(p.Context(), p.who, "")
			return err
		},
		"slowed": func(p *popper) error {
			err := p.store.ConsumerGroup("G").SetRate(p.Context(), 0.001)
			synctest.Wait()
			_, _, failure := p.owner.Throttle.Take("G", 1)
			return errors.Join(err, failure)
		},
	}
	for _, kind := range []string{"pull", "selecting pull", "pop", "ordered pop", "pop of one queue", "retry"} {
		for name, change := range changes {
			t.Run(kind+"/"+name, func(t *testing.T) {
				withPopper(t, func(p *popper) {
					p.host = closingHost{next: *p.settings()}
					p.Ordered = kind == "ordered pop"
					if kind == "pop of one queue" {
						p.QueueID = 1
					}
					p.put(1, "first")
					first := p.expect("first1")
					if kind != "retry" {
						require.NoError(p, p.ack(first...))
					}
					came := make(chan bool)
					go func() {
						ok, _ := p.waitAs(kind) // a refusal is one way to get nothing
						came <- ok
					}()
					synctest.Wait()
					require.NoError(p, change(p))
					if kind != "retry" {
						p.put(1, "second")
					}
					require.Equal(p, name == "harmless" || kind == "retry" && name == "queue removed", <-came)
				})
			})
		}
	}
}

func TestAWaitingPopSeesANewQueueAndAReset(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "")
		p.Wait = time.Minute
		for _, change := range []func() error{func() error { defer p.put(3, "a"); return p.saveTopic(4, 6) }, func() error { return p.reset(0) }} {
			waiting, done := p.begin(), make(chan []Popped, 1)
			go func() {
				got, _ := waiting.Wait(p.Context())
				done <- got
			}()
			synctest.Wait()
			require.NoError(p, change())
			got := <-done
			require.Len(p, got, 1)
			require.NoError(p, p.ack(got[0].Handle()))
		}
	})
}

func TestAWaitingJobObeysANewLimitOfRetries(t *testing.T) {
	for _, tt := range []struct {
		before, after int32
		want          string
	}{{0, 16, "a2"}, {0, -1, "a2"}, {16, 0, ""}} {
		inBothOrders(t, func(p *popper) {
			limit := func(n int32) {
				require.NoError(p, p.saveGroup(func(g *config.Group) { g.RetryMaxTimes, g.ConsumeMessageOrderly = n, p.Ordered }))
			}
			p.ByGroup = true
			limit(tt.before)
			p.put(0, "a")
			p.expect("a1")
			limit(tt.after)
			time.Sleep(2 * p.Invisible)
			p.expect(tt.want)
		})
	}
}

func TestAPullConsumerOfAnUnlimitedGroupRetriesForEver(t *testing.T) {
	withPopper(t, func(p *popper) {
		require.NoError(p, p.saveGroup(func(g *config.Group) { g.RetryMaxTimes = -1 }))
		p.put(0, "a")
		got := p.pullAll("T", "a1")
		for attempt := 2; attempt < 20; attempt++ {
			p.sendBack(got[0], 1)
			time.Sleep(2 * time.Second)
			got = p.pullAll("%RETRY%G", fmt.Sprint("a", attempt))
		}
	})
}

func TestAPullConsumerFollowsAResetThatItWasNotToldOf(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "a b c")
		p.pullAll("T", "a1 b1 c1")
		for _, tt := range []struct{ time, stale, target int64 }{{0, 3, 0}, {-1, 1, 3}} {
			require.NoError(p, p.reset(tt.time))
			p.owner.Restart()
			for range 2 { // the first answer may be lost
				got, err := p.tryPull(PullRequest{Topic: "T", Offset: tt.stale, Commits: true, CommitOffset: tt.stale})
				require.NoError(p, err)
				require.Equal(p, []any{Moved, tt.target}, []any{got.Status, got.Next})
			}
		}
		p.pullAll("T", "")
		require.NoError(p, p.Offsets.Commit(p.Context(), p.who, CommitRequest{Group: "G", Topic: "T", Offset: 1}))
		p.pullAll("T", "")
		p.owner.Restart()
		got, err := p.tryPull(PullRequest{Topic: "T", Offset: 1})
		require.NoError(p, err)
		require.Equal(p, Found, got.Status, "a consumer that has followed may seek")
	})
}

func TestAChangeEndsOnlyTheRightRetriesOfPullConsumers(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(p *popper, between int64) error
		want   string
	}{
		"start":  {func(p *popper, _ int64) error { return p.reset(0) }, "x2 y2"},
		"end":    {func(p *popper, _ int64) error { return p.reset(-1) }, "x2 y2"},
		"rewind": {(*popper).reset, "a2 x2 b2 y2"},
		"delete": {func(p *popper, _ int64) error { return p.Groups.Delete(p.Context(), p.who, "G", true) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withPopper(t, func(p *popper) {
				p.put(0, "a b")
				time.Sleep(time.Second)
				between := time.Now().UnixMilli()
				p.put(0, "c d")
				p.Topic = "U"
				p.put(0, "x y")
				for i, r := range append(p.pullAll("T", "a1 b1 c1 d1"), p.pullAll("U", "x1 y1")...) {
					p.sendBack(r, 1+2*int32(i%2))
				}
				time.Sleep(2 * time.Second)
				require.Equal(p, []int64{4, 2}, []int64{p.retrying("T"), p.retrying("U")})
				require.NoError(p, tt.change(p, between))
				require.Len(p, strings.Fields(tt.want), int(p.retrying("T")+p.retrying("U")))
				time.Sleep(time.Minute)
				p.pullAll("%RETRY%G", tt.want)
			})
		})
	}
}

func TestRetriesAndDeadLettersFollowAGroupBetweenPullAndPop(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "a b")
		got := p.pullAll("T", "a1 b1")
		p.sendBack(got[0], 1)
		p.sendBack(got[1], -1)
		p.Wait = 20 * time.Second
		p.expect("a2")
		p.pullAll("T", "")
		p.pullAll("%RETRY%G", "")
		for range 5 {
			time.Sleep(time.Second)
			p.TendPops(p.Context())
		}
		require.EqualValues(p, 1, p.retrying("T"))
		_, err := p.store.ConsumerGroup("G").Redrive(p.Context(), "T")
		require.NoError(p, err)
		for _, r := range p.pullAll("%RETRY%G", "a3 b1") {
			require.Equal(p, "T", r.Message().Property(message.PropertyRetryTopic))
		}
		require.Zero(p, p.retrying("T"))
		p.finished()
	})
}

func TestPullsKeepToTheRate(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, strings.Repeat("m ", 300))
		p.store.SetConsumerOffset("T", "G", 0, 0)
		require.NoError(p, p.store.ConsumerGroup("G").SetRate(p.Context(), 20))
		at := int64(0)
		for began := time.Now(); time.Since(began) < 10*time.Second; {
			got, err := p.tryPull(PullRequest{Topic: "T", Offset: at, Wait: time.Minute})
			require.NoError(p, err)
			require.Equal(p, Found, got.Status)
			at = got.Next
		}
		require.InDelta(p, 200, at, 3)
	})
}

func TestAMessageThatWaitsForARemovedQueueArrivesInOneThatIsRead(t *testing.T) {
	withPopper(t, func(p *popper) {
		require.NoError(p, p.saveTopic(4, 6))
		var last rocketstore.PutResult
		for _, waits := range []message.Properties{"DELAY\x011", "TIMER_DELAY_SEC\x015", "TRAN_MSG\x01true\x02PGROUP\x01p"} {
			var err error
			last, err = p.store.Put(p.Context(), &message.Message{Topic: "T", QueueID: 3, Body: []byte("m"), Properties: waits})
			require.NoError(p, err)
		}
		require.NoError(p, p.saveTopic(2, 6))
		_, err := p.store.EndTransaction(p.Context(), rocketstore.TransactionEnd{ProducerGroup: "p", PreparedOffset: last.PhysicalOffset, Commit: true})
		require.NoError(p, err)
		time.Sleep(time.Minute)
		p.expect("m1 m1 m1")
	})
}
