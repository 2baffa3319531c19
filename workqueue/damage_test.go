package workqueue_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/workqueue"
)

// records returns the records of the log that a test selects.
func (r *rig) records(match func(*commitlog.Record) bool) (all []commitlog.Record) {
	start, _ := r.store.Bounds()
	for record, err := range (*assembly.Store)(r.store).Records(start) {
		r.ok(err)
		if match(record) {
			all = append(all, record.Clone())
		}
	}
	return all
}

func isCheckPoint(r *commitlog.Record) bool {
	return string(message.Lookup(r.Properties, message.PropertyTags)) == "ck"
}

// overwrite changes bytes of the stopped store.
func (r *rig) overwrite(fsys mappedfile.FS, name string, at int64, b []byte) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	r.ok(err)
	_, err = f.WriteAt(b, at)
	r.ok(err)
	r.ok(f.Close())
}

// harms holds the ways to lose a record of the stopped store.
var harms = map[string]func(*rig, *commitlog.Record){
	"bit": func(r *rig, record *commitlog.Record) {
		r.overwrite(r.disk, segmentOf(record), record.PhysicalOffset%segment+88, []byte{^record.Body[0]})
	},
	"repair skip": func(r *rig, record *commitlog.Record) {
		r.overwrite(r.disk, segmentOf(record), record.PhysicalOffset%segment, make([]byte, record.Size))
		fix, err := repair.Open(r.disk)
		r.ok(err)
		_, err = fix.Skip(r.ctx)
		r.ok(err)
		r.ok(fix.Close())
		r.ok(safefile.RemoveAll(r.disk, layout.LostAndFound))
	},
	"recover skip": func(r *rig, record *commitlog.Record) {
		r.overwrite(r.disk, segmentOf(record), record.PhysicalOffset%segment+88, []byte{^record.Body[0]})
		r.ok(r.disk.WriteFile(layout.Abort, nil))
		r.ok(r.disk.Remove(derive.CheckpointFile))
		options := r.options
		options.HoldDelayed, options.Recovery.OnDamage = true, recovery.Skip
		store, err := rocketstore.Open("", &options)
		r.ok(err)
		r.ok(store.Close(r.ctx))
		r.ok(safefile.RemoveAll(r.disk, layout.LostAndFound))
	},
	"unit": func(r *rig, record *commitlog.Record) {
		name := fmt.Sprintf("consumequeue/%s/%d/%s", record.Topic, record.QueueID, mappedfile.SegmentName(0))
		r.overwrite(r.disk, name, record.QueueOffset*20+11, []byte{byte(record.Size) ^ 1})
	},
}

func segmentOf(r *commitlog.Record) string {
	return "commitlog/" + mappedfile.SegmentName(r.PhysicalOffset/segment*segment)
}

// leaveJobs stops a store with pending jobs of each kind, and returns their bodies. The jobs named "once" end with AckIn.
func (r *rig) leaveJobs() (pending []string) {
	r.rules.Invisible = time.Hour
	r.start("once 1", "held", "extended", "once 2", "retried", "waits", "expired 1", "expired 2", "once 3")
	jobs := r.receive(9)
	r.ok(r.commit(r.resultOf(jobs[0])))
	r.ok(jobs[2].Extend(r.ctx, 2*time.Hour))
	r.ok(jobs[6].Extend(r.ctx, 5*time.Second))
	r.ok(jobs[7].Extend(r.ctx, 5*time.Second))
	time.Sleep(time.Second)
	r.ok(jobs[2].Extend(r.ctx, 3*time.Hour))
	r.ok(r.commit(r.resultOf(jobs[3])))
	r.ok(r.commit(r.resultOf(jobs[8])))
	time.Sleep(7 * time.Second)
	r.ok(jobs[5].Retry(r.ctx, 1500*time.Millisecond))
	r.ok(jobs[4].Retry(r.ctx, 0))
	time.Sleep(600 * time.Millisecond) // the check point of "waits" reaches the revive queue
	r.ok(r.queue.Close(r.ctx))
	for range 4 { // so that opening does not look at the damage
		r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment*2/3)})
	}
	return []string{"held", "extended", "retried", "waits", "expired 1", "expired 2"}
}

const wentBack = `level=ERROR msg="a work queue goes back`

func TestNoLostRecordOfAWorkQueueTakesAJobWithIt(t *testing.T) {
	stride := longtest.Size(7, 1)
	bubble(t, func(r *rig) {
		pending := r.leaveJobs()
		own := r.records(func(c *commitlog.Record) bool {
			return !slices.Contains([]string{topic, "Filler", "Results"}, string(c.Topic))
		})
		r.ok(r.store.Close(r.ctx))
		whole, stopped, n := r.disk, r.now(), 0
		for _, how := range []string{"bit", "repair skip", "recover skip", "unit"} {
			for _, record := range own {
				n++
				if n%stride != 0 {
					continue
				}
				what := fmt.Sprintf("%s: %s/%d/%d %q", how, record.Topic, record.QueueID, record.QueueOffset, record.Body)
				r.log.Reset()
				r.disk = copyOf(r, whole)
				r.options.FS = r.disk
				r.ahead.Store(stopped - time.Now().UnixMilli())
				harms[how](r, &record)
				r.start()
				r.jump(24 * time.Hour)
				got := append(r.drain(), r.drain()...)
				require.Subset(r, got, pending, what)
				if !strings.Contains(r.log.String(), wentBack) && isCheckPoint(&record) {
					require.NotContains(r, strings.Join(got, ","), "once", what)
				}
				time.Sleep(3 * time.Second)
				r.finished()
				r.ok(r.store.Abandon())
			}
		}
	})
}

func copyOf(r *rig, from *memfs.FS) *memfs.FS {
	to := memfs.New()
	var walk func(dir string)
	walk = func(dir string) {
		entries, err := from.ReadDir(dir)
		r.ok(err)
		for _, e := range entries {
			name := strings.TrimPrefix(dir+"/"+e.Name(), "./")
			if e.IsDir() {
				walk(name)
			} else if !strings.HasPrefix(name, "timerwheel") && !strings.HasPrefix(name, "timerlog") {
				r.ok(to.WriteFile(name, []byte(golden.ReadFile(r, from, name))))
			}
		}
	}
	walk(".")
	return to
}

func TestTheOnlyCheckPointIsLost(t *testing.T) {
	for how, harm := range harms {
		t.Run(how, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.start("open", "once")
				r.ok(r.commit(r.resultOf(r.receive(2)[1])))
				r.ok(r.queue.Close(r.ctx))
				r.fill()
				points := r.records(isCheckPoint)
				r.ok(r.store.Close(r.ctx))
				harm(r, &points[0])
				for _, r.options.HoldDelayed = range []bool{true, false} { // retention runs before and after the offset has gone back
					r.openStore()
					time.Sleep(time.Second)
					r.expire()
					r.ok(r.store.Close(r.ctx))
				}
				r.start()
				r.jump(time.Minute)
				require.Contains(r, r.drain(), "open")
				r.finished()
				r.requireOneRemedy(how)
			})
		})
	}
}

func TestRetentionKeepsTheOriginalOfASkippedCopy(t *testing.T) {
	for _, hold := range []bool{true, false} { // only a store without the hold can move the group back
		t.Run(fmt.Sprint("hold ", hold), func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.start("a", "b", "c")
				jobs := r.receive(3)
				r.fill()
				for _, j := range jobs {
					r.ok(j.Retry(r.ctx, 0))
				}
				r.ok(r.queue.Close(r.ctx))
				time.Sleep(3 * time.Second)
				r.fill()
				copies := r.records(func(c *commitlog.Record) bool { return string(c.Topic) == retryTopic })
				r.ok(r.store.Close(r.ctx))
				harms["repair skip"](r, &copies[1])
				r.options.HoldDelayed = hold
				r.openStore()
				time.Sleep(time.Second)
				r.expire()
				r.ok(r.store.Close(r.ctx))
				r.options.HoldDelayed = false
				r.start()
				r.jump(time.Minute)
				require.Subset(r, r.drain(), []string{"a", "b", "c"})
			})
		})
	}
}

func TestAKeptJobOutlivesTheLossOfItsCheckPoint(t *testing.T) {
	for _, how := range []string{"bit", "repair skip", "recover skip"} {
		bubble(t, func(r *rig) {
			r.start("kept")
			job := r.expect("kept", 1)
			r.expireAll()
			r.ok(job.Extend(r.ctx, time.Hour))
			r.fill()
			points := r.records(isCheckPoint)
			r.ok(r.store.Close(r.ctx))
			harms[how](r, &points[0])
			r.openStore()
			time.Sleep(time.Second)
			r.expireAll()
			r.restart()
			r.jump(time.Hour)
			require.Equal(r, []string{"kept"}, r.drain(), how)
			r.finished()
			r.requireOneRemedy(how)
		})
	}
}

func TestAKeptJobOutlivesDamageToItsKeptCheckPoint(t *testing.T) {
	bubble(t, func(r *rig) {
		r.keepOne()
		name := (*assembly.Store)(r.store).Kept().List().Files[0].Name()
		r.ok(r.store.Close(r.ctx))
		r.disk = copyOf(r, r.disk) // without the timer's own files
		r.options.FS = r.disk
		r.overwrite(r.disk, name, int64(strings.LastIndex(golden.ReadFile(r, r.disk, name), "TAGS\x01ck")), []byte("X"))
		r.start()
		require.Equal(r, []string{"a1"}, r.drain())
		r.finished()
		r.requireOneRemedy("bit")
	})
}

func TestRetentionKeepsAnOrderedJobWhoseMarksAreLost(t *testing.T) {
	for how, harm := range harms {
		for lost := range 3 { // the limit, the job, and the closing
			t.Run(fmt.Sprint(how, lost), func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.rules.Ordered, r.rules.Invisible = true, time.Hour
					r.start("open")
					r.expect("open", 1)
					r.ok(r.queue.Close(r.ctx))
					r.fill()
					marks := r.records(func(c *commitlog.Record) bool { return string(c.Topic) == names.JobsTopic })
					r.ok(r.store.Close(r.ctx))
					harm(r, &marks[lost])
					r.openStore()
					time.Sleep(time.Second)
					r.expire()
					r.ok(r.store.Close(r.ctx))
					r.start()
					r.jump(2 * time.Hour)
					require.Equal(r, []string{"open"}, r.drain())
					time.Sleep(3 * time.Second)
					require.Positive(r, r.expire().LogStart)
				})
			})
		}
	}
}

func TestALostResetHidesNoMessage(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		r.store.SetConsumerOffset(topic, group, 0, 0)
		time.Sleep(time.Second)
		r.ok(r.queue.Close(r.ctx))
		resets := r.records(func(c *commitlog.Record) bool {
			_, marks, _ := pops.DecodeMarks(c.Body)
			return slices.ContainsFunc(marks, func(m pops.Mark) bool { return m.Kind == pops.MarkReset })
		})
		r.ok(r.store.Close(r.ctx))
		harms["repair skip"](r, &resets[0])
		r.start()
		require.Equal(r, []string{"a"}, r.drain())
	})
}

func TestAGroupThatOnlyALostCheckPointOfRocketMQKnewGoesBack(t *testing.T) {
	bubble(t, func(r *rig) {
		r.popped("a")
		r.revive("ck", 0, `"n":1,"it":1000000000000000`)
		r.fill()
		points := r.records(isCheckPoint)
		r.ok(r.store.Close(r.ctx))
		harms["bit"](r, &points[0])
		r.openStore()
		time.Sleep(time.Minute)
		r.restart()
		require.Equal(r, []string{"a"}, r.drain())
		r.finished()
	})
}

func TestALostCheckPointWaitsForRoom(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("open")
		r.expect("open", 1)
		r.ok(r.queue.Close(r.ctx))
		r.put(0, "later")
		r.fill()
		points := r.records(isCheckPoint)
		r.ok(r.store.Close(r.ctx))
		harms["bit"](r, &points[0])
		r.ok(r.disk.WriteFile(layout.Reserve, nil))
		r.disk.Limit(r.disk.Used() + segment/2) // too little of the reserve for any record

		r.start()
		require.Equal(r, []string{"later"}, r.drain())
		done, _ := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1}) // it may find no room
		require.Zero(r, done.LogStart)
		r.disk.Limit(0)
		time.Sleep(5 * time.Second)
		require.Contains(r, r.drain(), "open")
	})
}

// requireOneRemedy checks that a group has gone back once, and has said so. An opening may mend a unit instead.
func (r *rig) requireOneRemedy(how string) {
	r.Helper()
	if n := strings.Count(r.log.String(), wentBack); how != "unit" || n > 0 {
		require.Equal(r, 1, n)
	}
}

// fill ends the present segment, so that an opening does not look at damage there.
func (r *rig) fill() {
	for range 4 {
		r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment*2/3)})
	}
}

func TestASkippedMessageOfAnotherTopicMovesNoGroupBack(t *testing.T) {
	for _, how := range []string{"repair skip", "recover skip"} {
		bubble(t, func(r *rig) {
			r.start("expired")
			r.ok(r.expect("expired", 1).Retry(r.ctx, time.Second))
			time.Sleep(3 * time.Second)
			require.Equal(r, []string{"expired"}, r.drain())
			r.put(0, "slow")
			slow := r.expect("slow", 1)
			time.Sleep(time.Second)
			r.expireAll() // the queues of timers and retries begin late
			r.ok(slow.Ack(r.ctx))
			r.put(0, "finished")
			require.Equal(r, []string{"finished"}, r.drain())
			r.send(&message.Message{Topic: "Other", Body: []byte("victim")})
			r.send(&message.Message{Topic: "Other", Body: []byte("next")})
			r.fill()
			victims := r.records(func(c *commitlog.Record) bool { return string(c.Body) == "victim" })
			r.ok(r.store.Close(r.ctx))
			harms[how](r, &victims[0])
			require.Zero(r, derive.SkippedBefore(r.disk, 0), "%s: the gaps of a later cut would count as lost jobs", how)
			r.start()
			r.finished()
			require.NotContains(r, r.log.String(), wentBack, how)
		})
	}
}

func TestACheckPointThatLooksLikeTheEndOfItsSegmentMayHaveHeldJobs(t *testing.T) {
	bubble(t, func(r *rig) {
		r.leaveJobs()
		point := r.records(isCheckPoint)[0]
		r.ok(r.store.Close(r.ctx))
		r.overwrite(r.disk, segmentOf(&point), point.PhysicalOffset%segment, commitlog.AppendBlank(nil, int(point.Size)))
		r.ok(safefile.RemoveAll(r.disk, layout.Queues+"/"+string(point.Topic))) // no unit tells what the record was
		harms["recover skip"](r, &point)
		require.Positive(r, derive.SkippedBefore(r.disk, 0))
	})
}

func TestALostRetryMovesOnlyItsGroupBackAndOnlyOnce(t *testing.T) {
	for how, harm := range harms {
		t.Run(how, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.start("retried")
				other, err := workqueue.Open(r.store, topic, "other", nil)
				r.ok(err)
				jobs, err := other.Receive(r.ctx, 1)
				r.ok(err)
				r.ok(jobs[0].Ack(r.ctx))
				r.ok(r.expect("retried", 1).Retry(r.ctx, 0))
				r.fill()
				copies := r.records(func(c *commitlog.Record) bool { return string(c.Topic) == retryTopic })
				r.ok(r.store.Close(r.ctx))
				harm(r, &copies[0])
				r.start()
				require.Equal(r, []string{"retried"}, r.drain())
				r.finished()
				r.finished()
				r.requireOneRemedy(how)
				at, _ := r.store.ConsumerOffset(topic, "other", 0)
				require.EqualValues(r, 1, at)
			})
		})
	}
}

func TestALostCheckPointMovesNoCursorBackAndSurvivesAnExport(t *testing.T) {
	for _, exported := range []bool{false, true} {
		bubble(t, func(r *rig) {
			r.start("open")
			r.expect("open", 1)
			r.ok(r.queue.Close(r.ctx))
			r.store.SetConsumerOffset(topic, "cursor", 0, 1)
			r.fill()
			points := r.records(isCheckPoint)
			r.ok(r.store.Close(r.ctx))
			harms["repair skip"](r, &points[0])
			if exported {
				require.ErrorContains(r, r.move(), "each work queue goes back")
			}
			r.start()
			require.Equal(r, []string{"open"}, r.drain())
			r.finished()
			at, _ := r.store.ConsumerOffset(topic, "cursor", 0)
			require.EqualValues(r, 1, at)
		})
	}
}

func TestTheListOfPendingWorkSaysThatAGroupWillGoBack(t *testing.T) {
	for _, how := range []string{"bit", "repair skip"} {
		bubble(t, func(r *rig) {
			r.leaveJobs()
			points := r.records(isCheckPoint)
			r.ok(r.store.Close(r.ctx))
			warnings := func() (all string) {
				dir, err := inspect.Open(readfs.Of(r.disk))
				r.ok(err)
				for _, err := range dir.Pending(r.ctx, inspect.PendingQuery{}, func(f inspect.Finding) { all += f.Text }) {
					r.ok(err)
				}
				return all
			}
			require.Empty(r, warnings())
			harms[how](r, &points[len(points)-1])
			require.Contains(r, warnings(), "each work queue goes back to its oldest message", how)
			r.start()
		})
	}
}
