package core

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// popper is a POP consumer of a topic with two queues.
type popper struct {
	*testing.T
	*Core
	PopRequest
	who *Caller
}

func withPopper(t *testing.T, f func(*popper)) {
	t.Helper()
	inCore(t, "4.9", func(t *testing.T, c *Core) {
		c.acl, c.waiting = nil, waiting.NewRoom(3)
		f(&popper{t, c, PopRequest{Group: "G", Topic: "T", QueueID: -1, Count: MaxPop, Invisible: 3 * time.Second}, new(fakeSession).as(t, c, "")})
	})
}

func inBothOrders(t *testing.T, f func(*popper)) {
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			withPopper(t, func(p *popper) {
				p.Ordered = ordered
				f(p)
			})
		})
	}
}

// put stores a message for each word, which is its tag too.
func (p *popper) put(queue int32, words string) {
	_, err := p.ensureTopic(share.Owner{}, p.Topic, 2)
	require.NoError(p, err)
	for word := range strings.FieldsSeq(words) {
		_, err := p.store.Put(p.Context(), &message.Message{Topic: p.Topic, QueueID: queue, Body: []byte(word), Properties: message.Properties("TAGS\x01" + word + "\x02")})
		require.NoError(p, err)
	}
	synctest.Wait()
}

func (p *popper) begin() *Pop {
	p.Helper()
	checked, err := p.Pops.Pop(p.Context(), p.who, &p.PopRequest)
	require.NoError(p, err)
	return checked
}

// expect pops, and compares the bodies with their attempts, such as "a1 b2".
func (p *popper) expect(want string) (receipts []Receipt) {
	p.Helper()
	got, err := p.begin().Wait(p.Context())
	require.NoError(p, err)
	var words []string
	for i := range got {
		words, receipts = append(words, fmt.Sprintf("%s%d", got[i].Message.Body, got[i].Attempt)), append(receipts, got[i].Handle())
	}
	require.Equal(p, want, strings.Join(words, " "))
	return receipts
}

func (p *popper) ack(receipts ...Receipt) error {
	each, err := p.Pops.Ack(p.Context(), p.who, p.Group, p.Topic, receipts)
	return errors.Join(append(each, err)...)
}

func (p *popper) change(r Receipt, d time.Duration) Receipt {
	p.Helper()
	next, err := p.Pops.Change(p.Context(), p.who, p.Group, p.Topic, r, d)
	require.NoError(p, err)
	return next
}

// forget makes the next request read its group from the log, as after a restart.
func (p *popper) forget() { p.popping.Drop(func(pop.Key) bool { return true }) }

func (p *popper) finished() {
	p.Helper()
	p.forget()
	time.Sleep(2 * p.Invisible)
	p.expect("")
	require.Zero(p, p.store.Stats().Jobs)
}

func TestOnlyUnacknowledgedMessagesComeAgain(t *testing.T) {
	inBothOrders(t, func(p *popper) {
		p.put(0, "a b c")
		got := p.expect("a1 b1 c1")
		require.NoError(p, p.ack(got[1], got[1]))
		p.forget()
		require.NoError(p, p.ack(got[0]))
		p.expect("")
		p.Wait = 4 * time.Second
		again := p.expect("c2")
		require.Equal(p, refusal.Expired, refusal.KindOf(p.ack(got[2])))
		require.Equal(p, refusal.NoMessage, refusal.KindOf(p.ack(Receipt{Offset: 3})))
		require.NoError(p, p.ack(again...))
		p.finished()
	})
}

func TestAChangeReplacesTheReceipt(t *testing.T) {
	inBothOrders(t, func(p *popper) {
		p.put(0, "a")
		p.Wait = time.Second
		p.change(p.expect("a1")[0], 0)
		old := p.expect("a2")[0]
		next := p.change(old, 5*time.Second)
		if !p.Ordered {
			require.Equal(p, refusal.Expired, refusal.KindOf(p.ack(old)))
		}
		time.Sleep(4 * time.Second)
		next = p.change(next, 2*time.Second)
		p.forget()
		p.expect("")
		require.NoError(p, p.ack(next))
		p.finished()
	})
}

func TestAnOrderedQueueWaitsForItsWholeRun(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.Ordered, p.Count, p.AttemptID = true, 3, "lost"
		p.put(0, "a b c d e")
		got := p.expect("a1 b1 c1")
		require.Equal(p, got, p.expect("a1 b1 c1"))
		p.AttemptID = ""
		p.change(got[2], 0)
		require.NoError(p, p.ack(got[0]))
		p.expect("")
		p.change(got[1], 0)
		require.NoError(p, p.ack(p.expect("b2 c2 d1")[1:]...))
		p.Wait = 4 * time.Second
		got = p.expect("b3 c3 d2")
		require.NoError(p, p.ack(got[2], got[1], got[0]))
		require.Equal(p, int64(1), p.begin().Rest())
		p.expect("e1")
	})
}

func TestMessagesAreRenewedWhileTheirHolderLives(t *testing.T) {
	inBothOrders(t, func(p *popper) {
		holder, leave := context.WithCancel(p.Context())
		p.Holder = holder
		p.put(0, "a b")
		got := p.expect("a1 b1")
		p.Holder, p.Wait = nil, 10*time.Second
		p.expect("")
		require.NoError(p, p.ack(got[0]))
		leave()
		p.Holder, p.Wait = p.Context(), 1500*time.Millisecond
		got = p.expect("b2")
		time.Sleep(10 * time.Second)
		p.forget()
		require.NoError(p, p.ack(got...))
		p.finished()
	})
}

func TestAnAnswerThatWasNotSentCostsNoAttempt(t *testing.T) {
	inBothOrders(t, func(p *popper) {
		p.put(0, "a b")
		checked := p.begin()
		got, err := checked.Take(p.Context())
		require.NoError(p, err)
		checked.Undo(got)
		p.expect("a1 b1")
	})
}

func TestTheGroupLimitsTheAttempts(t *testing.T) {
	for _, name := range []string{"G", strings.Repeat("G", 120)} { // the second has no retry topic
		withPopper(t, func(p *popper) {
			g := config.NewGroup(name)
			g.RetryMaxTimes, p.Group, p.ByGroup, p.Wait = 1, name, true, 4*time.Second
			require.NoError(p, p.Groups.Save(p.Context(), p.who, []*config.Group{g}))
			p.put(0, "a b")
			p.expect("a1 b1")
			require.NoError(p, p.Pops.Reject(p.Context(), p.who, name, "T", p.expect("a2 b2")[1]))
			p.expect("")
			p.TendPops(context.Background())
			require.Equal(p, name != "G", p.topics.Lacks("%RETRY%G_T"))
			p.finished()
			err := p.Topics.Delete(p.Context(), p.who, "T")
			require.NoError(p, err)
			require.True(p, p.topics.Lacks("%RETRY%G_T"))
			p.Topic, p.Group = "%DLQ%"+name, "H"
			p.expect("b1 a1")
		})
	}
}

func TestAPopTakesWhatItsFilterSelects(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, strings.Repeat("x ", 900)+"Aa BB c") // two tags with one hash
		p.Expression = "Aa || c"
		p.expect("Aa1 c1")
		p.Group, p.Expression, p.SQL = "H", "TAGS = 'BB'", true
		p.expect("BB1")
	})
}

func TestAMessageWakesThePopOfItsQueue(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "")
		var pops sync.WaitGroup
		for i, want := range []string{"", "", "a1"} {
			other := *p
			other.QueueID, other.Wait = int32(i/2), time.Second
			pops.Go(func() { other.expect(want) })
			synctest.Wait()
		}
		p.Wait = time.Second
		_, err := p.begin().Wait(p.Context())
		require.Equal(p, refusal.Busy, refusal.KindOf(err))
		p.put(1, "a")
		pops.Wait()
	})
}

func TestANewGroupSkipsAnOldQueueOnlyOnce(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.settings().Memory = 0
		p.put(0, "a b")
		require.NoError(p, p.ack(p.expect("b1")...))
		for range 100 {
			p.TendPops(context.Background())
		}
		require.False(p, p.popping.Has(pop.Key{Topic: "T", Group: "G"}))
		p.put(1, "c d")
		p.expect("c1 d1")
		p.Group, p.FromStart, p.QueueID = "H", true, 0
		p.expect("a1 b1")
	})
}

func TestAResetAndADeletionEndThePoppedMessages(t *testing.T) {
	inBothOrders(t, func(p *popper) {
		p.put(0, "a b")
		require.NoError(p, p.ack(p.expect("a1 b1")[0]))
		_, _, err := p.Offsets.Reset(p.Context(), p.who, &ResetRequest{Topic: "T", Group: "G", Queue: -1, Force: true})
		require.NoError(p, err)
		got := p.expect("a1 b1")
		err = p.Topics.Delete(p.Context(), p.who, "T")
		require.NoError(p, err)
		require.Equal(p, refusal.NoTopic, refusal.KindOf(p.ack(got...)))
		p.put(0, "c")
		require.Equal(p, refusal.Expired, refusal.KindOf(p.ack(got...)))
		require.NoError(p, p.ack(p.expect("c1")...))
		p.finished()
	})
}

func TestAnOldToolResetsAConsumerThatHasNotPoppedYet(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.settings().NoNotify = true
		p.put(0, "a")
		require.NoError(p, p.Members.Join(p.Context(), p.who, &Heartbeat{ClientID: "c", Pops: true, Consumers: []*clients.Consumer{{Group: "G"}}}))
		_, _, err := p.Offsets.Reset(p.Context(), p.who, &ResetRequest{Topic: "T", Group: "G", Queue: -1, Time: -1, Force: true})
		require.NoError(p, err)
		p.put(0, "b")
		p.expect("b1")
	})
}

func TestARetryComesOnceAfterItsTopicWasDeleted(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.Wait = time.Second
		for range 3 {
			p.put(0, "a")
			p.change(p.expect("a1")[0], 0)
			require.NoError(p, p.ack(p.expect("a2")...))
			p.expect("")
			err := p.Topics.Delete(p.Context(), p.who, "%RETRY%G_T")
			require.NoError(p, err)
		}
	})
}

func TestATopicThatWasDeletedLongAgoIsReadFromItsNewStart(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "a")
		err := p.Topics.Delete(p.Context(), p.who, "T")
		require.NoError(p, err)
		for range 3 {
			_, err = p.store.Put(p.Context(), &message.Message{Topic: "Filler", Body: make([]byte, 3<<20)})
			require.NoError(p, err)
		}
		expired, err := p.store.Expire(p.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(p, err)
		require.Positive(p, expired.LogStart)
		p.put(0, "b c")
		p.expect("b1 c1")
	})
}

func TestBadPopsAreRefused(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.put(0, "a")
		for want, spoil := range map[string]func(*PopRequest){
			"want 1 to 32":   func(r *PopRequest) { r.Count = 33 },
			"queueId[2]":     func(r *PopRequest) { r.QueueID = 2 },
			"invisible time": func(r *PopRequest) { r.Invisible = -1 },
			"attempt id":     func(r *PopRequest) { r.AttemptID = strings.Repeat("x", 256) },
			"tag expression": func(r *PopRequest) { r.Expression = strings.Repeat("x", maxTags+1) },
			"topic[U]":       func(r *PopRequest) { r.Topic = "U" },
			"subscription":   func(r *PopRequest) { r.Expression = "||" },
		} {
			r := p.PopRequest
			spoil(&r)
			_, err := p.Pops.Pop(p.Context(), p.who, &r)
			require.ErrorContains(p, err, want)
		}
		p.expect("a1")
	})
}

func TestAnAccountThatOpensAllWorkQueuesLeavesOthersTheirReserve(t *testing.T) {
	withPopper(t, func(p *popper) {
		p.popping.MaxOpen = 3
		p.put(0, "a")
		fill := func(account, prefix string) (opened int) {
			p.who.account = &acl.Account{AccessKey: account, Admin: true}
			for ; ; opened++ {
				p.Group = fmt.Sprint(prefix, opened)
				if _, err := p.begin().Take(p.Context()); err != nil {
					require.ErrorContains(p, err, "pairs of topic and group")
					return opened
				}
			}
		}
		require.Equal(p, 3, fill("first", "A"))
		require.Equal(p, 3, fill("second", "B"))
		p.forget()
		require.Equal(p, 3, fill("first", "C"))
	})
}
