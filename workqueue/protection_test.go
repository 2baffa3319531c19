package workqueue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// takingRules would each take the messages of a cursor in passTraffic.
var takingRules = map[string]rocketstore.Retention{
	"MaxAge":   {MaxAge: time.Hour},
	"TopicAge": {TopicAge: func(string) time.Duration { return time.Hour }},
	"MaxBytes": {MaxBytes: 8 * segment},
	"MaxDisk":  {MaxDisk: 32 * segment},
}

// passTraffic puts more than any of takingRules allows into another topic, and lets a day go by.
func (r *rig) passTraffic() {
	for range 100 {
		r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
	}
	r.jump(24 * time.Hour)
	time.Sleep(time.Minute)
}

func TestNoRuleTakesAnUnfinishedJob(t *testing.T) {
	for name, rules := range takingRules {
		for state, leave := range map[string]func(*rig){
			"open":   func(*rig) {},
			"closed": func(r *rig) { r.ok(r.queue.Close(r.ctx)) },
			"never opened after a kill": func(r *rig) {
				r.ok(r.store.Abandon())
				r.openStore()
			},
		} {
			t.Run(name+"/"+state, func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.options.Retention = rules
					r.start("a", "b")
					r.put(1, "c")
					leave(r)
					r.passTraffic()
					start, _ := r.store.Bounds()
					require.Positive(r, start, "the jobs hold no other topic's messages")
					r.restart()
					require.ElementsMatch(r, []string{"a", "b", "c"}, r.drain())
					require.Zero(r, r.status(0, 0, 0, 0).Missed)
				})
			})
		}
	}
}

func TestAnUnreadJobDoesNotKeepOtherTopicsOfAQuietStorePastTheirAge(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Retention.MaxAge = time.Hour
		r.start("a")
		r.send(&message.Message{Topic: "Log"})
		r.jump(3 * time.Hour)
		time.Sleep(time.Minute)
		require.Empty(r, r.bodies("Log"))
		require.Equal(r, []string{"a"}, r.drain())
	})
}

func TestJobsThatMayExpireGoWithTheirRetriesAndThoseBehindThem(t *testing.T) {
	for name, rules := range takingRules {
		t.Run(name, func(t *testing.T) {
			inAllKinds(t, func(r *rig) {
				r.options.Retention, r.rules.MayExpire = rules, true
				r.start()
				r.putKeyed("a1")
				r.ok(r.expect("a1", 1).Retry(r.ctx, 72*time.Hour))
				r.putKeyed("a2", "a3")
				r.passTraffic()
				require.EqualValues(r, 3, r.status(0, 0, 0, 0).Missed)
				r.jump(72 * time.Hour)
				r.restart()
				require.Empty(r, r.drain())
				r.putKeyed("a4")
				require.Equal(r, []string{"a4"}, r.drain())
			})
		})
	}
}

func TestAtALimitPutsFailAndEveryAcceptedJobComes(t *testing.T) {
	for _, name := range []string{"MaxBytes", "MaxDisk"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.options.Retention = takingRules[name]
				r.start()
				body := strings.Repeat("x", 2000)
				var accepted int
				for ; ; accepted++ {
					_, err := r.store.Put(r.ctx, &message.Message{Topic: topic, Body: []byte(body)})
					if err != nil {
						require.ErrorIs(r, err, rocketstore.ErrDiskFull)
						require.Regexp(r, name+".*"+topic+"@"+group+".*catch up, raise the limit, or delete the group", err)
						break
					}
				}
				require.Equal(r, slices.Repeat([]string{body}, accepted), r.drain())
				r.put(0, body)
			})
		})
	}
}

func TestAReaderOfTheDirectorySeesTheAgeOfAKeptJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.QueueSegmentSize = 40 // so the job's unit goes with its file
		r.start()
		before := r.moment()
		r.put(0, "a")
		after := r.moment()
		r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
		r.put(0, "b", "c", "d")
		r.drain()
		time.Sleep(5 * time.Second)
		r.expireAll()
		r.ok(r.store.Close(r.ctx))
		r.options.ReadOnly = true
		r.openStore()
		status, err := r.group().Status(r.ctx, topic)
		r.ok(err)
		require.WithinRange(r, status.Oldest, before, after)
	})
}

func TestOnlyMaxAgeTakesADeadLetter(t *testing.T) {
	for name, want := range map[string]int64{"MaxBytes": 1, "MaxDisk": 1, "MaxAge": 0} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.options.Retention = takingRules[name]
				r.start("bad")
				r.ok(r.expect("bad", 1).Reject(r.ctx))
				r.passTraffic()
				require.Equal(r, 1-want, r.status(0, 0, 0, want).Missed)
				require.Equal(r, want == 0, strings.Contains(r.logged(), `level=ERROR msg="retention deletes dead letters"`))
			})
		})
	}
}

func TestAQueueOpensOnADiskThatItsRetriesHaveFilled(t *testing.T) {
	for try := range int64(5) {
		bubble(t, func(r *rig) {
			r.options.NoIndex, r.options.SegmentSize = false, 16<<20
			r.start(slices.Repeat([]string{"job"}, 1500)...)
			var held []*workqueue.Job
			for len(held) < 1000 {
				held = append(held, r.receive(25)...)
			}
			r.disk.Limit(r.disk.Used() + (2+try)<<18)
			for _, job := range held {
				if job.Retry(r.ctx, time.Hour) != nil {
					break
				}
			}
			_ = r.store.Close(r.ctx) // it may fail on a full disk
			r.start()
			require.NotEmpty(r, r.receive(1))
		})
	}
}

func TestAForgottenGroupKeepsNoJob(t *testing.T) {
	for _, rules := range []rocketstore.Retention{{}, {KeepUnconsumed: true}} {
		bubble(t, func(r *rig) {
			r.options.Retention = rules
			r.start("a")
			r.ok(r.queue.Close(r.ctx))
			r.store.ForgetConsumerOffsets(func(_, name string) bool { return name == group })
			r.ok(r.store.Close(r.ctx))
			r.openStore()
			r.expireAll()
			require.Empty(r, r.bodies(topic))
		})
	}
}
