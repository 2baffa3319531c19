package workqueue_test

import (
	"errors"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// allKinds holds the kinds of queue by name.
var allKinds = map[string]workqueue.Options{"unordered": {}, "by queue": {Ordered: true}, "by key": {OrderByKey: true}}

func inKind(t *testing.T, kind string, test func(r *rig)) {
	bubble(t, func(r *rig) {
		r.rules = allKinds[kind]
		r.rules.Invisible = time.Hour
		test(r)
	})
}

// inAllKinds runs a test without an order, with Ordered and with OrderByKey.
func inAllKinds(t *testing.T, test func(r *rig)) {
	for kind := range allKinds {
		t.Run(kind, func(t *testing.T) { inKind(t, kind, test) })
	}
}

// despiteAll runs a test for each of the interruptions, in that many kinds of queue. The kinds take turns.
func despiteAll(t *testing.T, kinds int, test func(r *rig, interrupt func())) {
	kindNames := slices.Sorted(maps.Keys(allKinds))
	for turn, name := range slices.Sorted(maps.Keys(interruptions)) {
		for i := range kinds {
			kind := kindNames[(turn+i)%len(kindNames)]
			t.Run(name+"/"+kind, func(t *testing.T) {
				inKind(t, kind, func(r *rig) { test(r, func() { interruptions[name](r) }) })
			})
		}
	}
}

func TestAFailureKeepsItsReason(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		r.rules.MaxAttempts = 4
		r.start()
		r.putKeyed("a")
		next := func(attempt int, lastError string) *workqueue.Job {
			interrupt()
			r.jump(time.Hour)
			job := r.expect("a", attempt)
			require.Equal(r, lastError, job.LastError)
			require.Empty(r, job.Message.Property("_SYS_LAST_ERROR"))
			require.Equal(r, workqueue.ID{}, job.ID())
			return job
		}
		r.ok(r.expect("a", 1).Fail(r.ctx, errors.New("first"), time.Hour))
		r.requireList(workqueue.Retrying, "a 1 first")
		r.ok(next(2, "first").Postpone(r.ctx, time.Hour))
		r.ok(next(2, "first").Fail(r.ctx, errors.New("second"), 0))
		r.ok(next(3, "second").Retry(r.ctx, time.Hour))
		r.ok(next(4, "second").Fail(r.ctx, errors.New("last"), time.Hour))
		r.restart()
		r.requireList(workqueue.Dead, "a 4 last")
		r.rules = workqueue.Options{}
		r.openQueue(deadLetters, "alerts")
		letter := r.expect("a", 1)
		require.Equal(r, "last", letter.LastError)
		r.ok(letter.Retry(r.ctx, 0))
		require.Equal(r, "last", r.expect("a", 2).LastError)
	})
}

func TestTheTextOfAFailureFitsIntoAnyStore(t *testing.T) {
	var nilError *fs.PathError
	for cause, want := range map[error]string{
		errors.New("a\x01b\x02c\x00\x1b\xff\r\n\t<=\""): "a\uFFFDb\uFFFDc\uFFFD\uFFFD\uFFFD\r\n\t<=\"",
		errors.New(strings.Repeat("\"", 100_000)):       strings.Repeat("\"", 1024),
		errors.New(strings.Repeat("界", 400)):            strings.Repeat("界", 341),
		nilError:                                        "<nil>",
	} {
		inAllKinds(t, func(r *rig) {
			r.options.SegmentSize = commitlog.MinSegmentSize
			r.start("a")
			r.ok(r.expect("a", 1).Fail(r.ctx, cause, time.Minute))
			r.kill()
			r.jump(time.Minute)
			require.Equal(r, want, r.expect("a", 2).LastError)
		})
	}
}

func TestAMessageWithoutRoomForTheTextLosesOnlyThat(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.MaxAttempts = 2
		r.start()
		r.send(&message.Message{Topic: topic, Body: []byte("a"), Properties: message.Properties("p\x01" + strings.Repeat("x", math.MaxInt16-500))})
		for attempt := 1; attempt <= 2; attempt++ {
			r.ok(r.expect("a", attempt).Fail(r.ctx, errors.New(strings.Repeat("y", 1000)), 0))
		}
		require.Equal(r, workqueue.ID{}, r.requireList(workqueue.Dead, "a 2")[0].ID)
	})
}

func TestAPostponedJobComesAtItsTimeWithTheSameAttempt(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		r.rules.MaxAttempts = 1
		r.start()
		r.putKeyed("a")
		for range 3 {
			job := r.expect("a", 1)
			due := time.UnixMilli(r.now()).Add(time.Hour)
			r.ok(job.Postpone(r.ctx, time.Hour))
			require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
			interrupt()
			require.Equal(r, due, r.requireList(workqueue.Retrying, "a 0")[0].Due)
			r.status(0, 0, 1, 0)
			require.Empty(r, r.receive(1))
			r.jump(time.Hour)
		}
		r.ok(r.expect("a", 1).Ack(r.ctx))
		r.finished()
	})
}

func TestAPostponedJobKeepsItsKeyBack(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a1", "a2")
		r.ok(r.expect("a1", 1).Postpone(r.ctx, time.Minute))
		r.putKeyed("b1")
		require.Equal(r, []string{"b1"}, r.drain())
		r.jump(time.Minute)
		require.Equal(r, []string{"a1", "a2"}, r.drain())
	})
}

func TestReleasedJobsStarveNoOthers(t *testing.T) {
	test := func(r *rig) {
		r.start()
		for _, body := range []string{"a", "b", "c"} {
			m := &message.Message{Topic: topic, QueueID: 3, Body: []byte(body)}
			r.ok(m.SetOrderKey(body))
			r.send(m)
		}
		for i := range 20 {
			m := &message.Message{Topic: topic, QueueID: int32(i%2) * 3, Body: []byte("ready")}
			if r.rules.Ordered {
				m.QueueID = 0
			}
			r.ok(m.SetOrderKey("key" + strconv.Itoa(i%5)))
			r.send(m)
		}
		synctest.Wait() // until a message is dispatched, only the released jobs are ready
		released, done := map[string]int{}, 0
		for range 60 {
			job := r.receive(1)[0]
			if body := string(job.Message.Body); body != "ready" {
				released[body]++
				r.ok(job.Release(r.ctx))
			} else {
				done++
				r.ok(job.Ack(r.ctx))
			}
		}
		require.Equal(r, 20, done)
		require.True(r, r.rules.Ordered || min(released["a"], released["b"], released["c"]) > 5, released)
	}
	inAllKinds(t, test)
	bubble(t, func(r *rig) {
		r.rules.Priority = true
		test(r)
	})
}

func TestAJobThatIsReleasedAgainAndAgainDoesNotHoldTheOffsetBack(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("blocked", "a", "b")
		for range 300 {
			job := r.receive(1)[0]
			time.Sleep(10 * time.Millisecond)
			if string(job.Message.Body) == "blocked" {
				r.ok(job.Release(r.ctx))
			} else {
				r.ok(job.Ack(r.ctx))
			}
		}
		r.kill()
		require.Equal(r, []string{"blocked"}, r.drain())
	})
}

func TestAJobThatARewindKeepsKeepsItsReason(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a")
		r.ok(r.expect("a", 1).Fail(r.ctx, errors.New("down"), time.Hour))
		middle := r.moment()
		r.putKeyed("b")
		r.drain()
		r.ok(r.group().Reset(r.ctx, topic, middle))
		r.restart()
		r.requireList(workqueue.Retrying, "a 1 down")
	})
}
