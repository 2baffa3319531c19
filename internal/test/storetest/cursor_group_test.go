package storetest

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
)

type records = iter.Seq2[commitlog.Record, error]

// cursorLoops are the ways to read for the group g in the topic T.
var cursorLoops = map[string]func(ctx context.Context, s *rocketstore.Store) records{
	"Messages": func(_ context.Context, s *rocketstore.Store) records { return s.Cursor("T", "g", 0).Messages() },
	"Tail":     func(ctx context.Context, s *rocketstore.Store) records { return s.Cursor("T", "g", 0).Tail(ctx) },
	"PollCursors": func(ctx context.Context, s *rocketstore.Store) records {
		return func(yield func(commitlog.Record, error) bool) {
			for p, err := range s.PollCursors(ctx, s.Cursor("Quiet", "g", 0), s.Cursor("T", "g", 0)) {
				if !yield(p.Record, err) {
					return
				}
			}
		}
	},
}

// inEachLoop runs a test for each way to read. run starts the loop, calls handle for each record, and returns what the loop has
// yielded within a minute. Like the manual's loops, it stops at the first error.
func inEachLoop(t *testing.T, test func(d *depot, run func(handle func(*commitlog.Record)) string)) {
	for name, loop := range cursorLoops {
		t.Run(name, func(t *testing.T) {
			inDepot(t, noRules, func(d *depot) {
				test(d, func(handle func(*commitlog.Record)) string {
					ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
					defer cancel()
					var words []string
					for r, err := range loop(ctx, d.Store) {
						if ctx.Err() == nil {
							words = append(words, wordFor(&r, err))
						}
						if err != nil {
							break
						}
						handle(&r)
					}
					return strings.Join(words, " ")
				})
			})
		})
	}
}

// bill stores a result together with the offset after a record.
func (d *depot) bill(r *commitlog.Record) {
	require.NoError(d, d.commit(func(b *rocketstore.Batch) {
		b.Put(&message.Message{Topic: "Bills", Body: r.Body})
		b.SetOffset("T", "g", 0, r.QueueOffset+1)
	}))
}

func (d *depot) rewind() error { return d.ConsumerGroup("g").Reset(d.Context(), "T", time.Time{}) }

func (d *depot) skip() error {
	return d.ConsumerGroup("g").Reset(d.Context(), "T", time.Now().Add(time.Hour))
}

func (d *depot) deleteGroup() error { return d.ConsumerGroup("g").Delete(d.Context()) }

// groupMoves are the changes that a batch must not undo, with the offset that each leaves in a queue of four messages.
var groupMoves = []struct {
	name   string
	move   func(*depot) error
	offset int64
	seen   string // if it comes during the second message
}{
	{"rewind", (*depot).rewind, 0, "a b a b c d"},
	{"skip", (*depot).skip, 4, "a b"},
	{"deletion", (*depot).deleteGroup, rocketstore.FromOldest, "a b closed"},
}

func TestABatchDoesNotUndoAChangeOfItsGroup(t *testing.T) {
	for _, tt := range groupMoves {
		t.Run(tt.name, func(t *testing.T) {
			inEachLoop(t, func(d *depot, run func(func(*commitlog.Record)) string) {
				d.putWords("T", "a b c d")
				n := 0
				seen := run(func(r *commitlog.Record) {
					n++
					if n != 2 {
						d.bill(r)
						return
					}
					require.NoError(d, tt.move(d))
					d.bill(r)
					require.Equal(d, tt.offset, d.Cursor("T", "g", 0).Offset())
				})
				require.Equal(d, tt.seen, seen)
				require.Equal(d, strings.Fields(strings.TrimSuffix(tt.seen, "closed")), d.arrived("Bills"), "the stale batch is stored")
				want := d.Cursor("T", "g", 0).Offset()
				d.restart()
				require.Equal(d, want, d.Cursor("T", "g", 0).Offset())
			})
		})
	}
}

func TestABatchAfterItsLoopDoesNotUndoAChangeEither(t *testing.T) {
	for _, tt := range groupMoves {
		inDepot(t, noRules, func(d *depot) {
			d.putWords("T", "a b c d")
			var held commitlog.Record
			for r, err := range d.Cursor("T", "g", 0).Messages() {
				require.NoError(d, err)
				held = r
				if r.QueueOffset == 1 {
					require.NoError(d, tt.move(d))
					break
				}
			}
			d.bill(&held)
			require.Equal(d, tt.offset, d.Cursor("T", "g", 0).Offset(), tt.name)

			d.SetConsumerOffset("T", "g", 0, 2)
			require.EqualValues(d, 2, d.Cursor("T", "g", 0).Offset(), "a seek always sets")
		})
	}
}

func TestALateBatchDoesNotUndoASkipThatTheLoopHasFollowed(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putWords("T", "a b")
		next, stop := iter.Pull2(d.Cursor("T", "g", 0).Tail(d.Context()))
		defer stop()
		late, _, _ := next()
		require.NoError(d, d.skip())
		d.putWords("T", "c")
		fresh, _, _ := next()
		require.Equal(d, "c", string(fresh.Body))
		d.bill(&late)
		require.EqualValues(d, 2, d.Cursor("T", "g", 0).Offset())
	})
}

func TestAResetWaitsForABatchThatHasPassedItsCheck(t *testing.T) {
	var once atomic.Bool
	var clock faultfs.Gate
	configure := func(o *rocketstore.Options) {
		o.Now = func() int64 {
			if once.Swap(false) {
				clock.Wait()
			}
			return time.Now().UnixMilli()
		}
	}
	inDepot(t, configure, func(d *depot) {
		d.putWords("T", "a b")
		next, stop := iter.Pull2(d.Cursor("T", "g", 0).Tail(d.Context()))
		defer stop()
		_, err, _ := next()
		require.NoError(d, err)
		synctest.Wait()
		clock.Shut()
		once.Store(true)
		done := make(chan error, 2)
		go func() { // the test of the id reads the clock, after the check and before the append
			done <- d.commit(func(b *rocketstore.Batch) {
				b.SetOffset("T", "g", 0, 1)
				b.IfNew("a")
			})
		}()
		synctest.Wait()
		go func() { done <- d.rewind() }()
		synctest.Wait()
		early := len(done)
		clock.Open()
		require.NoError(d, <-done)
		require.NoError(d, <-done)
		require.Zero(d, early)
		require.Zero(d, d.Cursor("T", "g", 0).Offset())
	})
}

func TestALoopThatBeginsDuringAResetHandlesEachMessageOnce(t *testing.T) {
	for name, loop := range cursorLoops {
		t.Run(name, func(t *testing.T) {
			var saving faultfs.Gate
			holdOffsets := func(c faultfs.Call) error {
				if strings.HasSuffix(c.NewName, "consumerOffset.json") {
					saving.Wait()
				}
				return c.Do()
			}
			inDepot(t, func(o *rocketstore.Options) { o.FS = faultfs.On(o.FS, faultfs.Rename, holdOffsets) }, func(d *depot) {
				defer saving.Open()
				d.putWords("T", "a b")
				cursor := d.Cursor("T", "g", 0)
				d.SetConsumerOffset("T", "g", 0, 0)
				require.NoError(d, d.skip()) // the first reset of a store also saves the offsets before it begins
				synctest.Wait()
				saving.Shut()
				reset := make(chan error, 1)
				go func() { reset <- d.rewind() }()
				synctest.Wait()
				require.Zero(d, cursor.Offset(), "the reset shows its offset before it has saved it")

				ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
				defer cancel()
				time.AfterFunc(time.Millisecond, saving.Open)
				var seen []string
				for ; ctx.Err() == nil; time.Sleep(time.Second) { // Messages ends at the end of the queue
					for r, err := range loop(ctx, d.Store) {
						if err != nil {
							require.ErrorIs(d, err, context.DeadlineExceeded)
							break
						}
						seen = append(seen, string(r.Body))
						require.NoError(d, cursor.Commit(r))
					}
				}
				require.NoError(d, <-reset)
				require.Equal(d, []string{"a", "b"}, seen)
			})
		})
	}
}

func TestABatchSeeksToTheBoundsOfAQueue(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putWords("T", "a b c")
		require.NoError(d, d.Trim(d.Context(), "T", 0, 1))
		for _, tt := range []struct {
			calls []int64
			want  int64
		}{
			{[]int64{rocketstore.FromEnd}, 3},
			{[]int64{rocketstore.FromOldest}, 1},
			{[]int64{rocketstore.FromEnd, 2}, 2},
			{[]int64{2, rocketstore.FromEnd}, 3},
		} {
			require.NoError(d, d.commit(func(b *rocketstore.Batch) {
				for _, offset := range tt.calls {
					b.SetOffset("T", "g", 0, offset)
				}
			}))
			d.restart()
			require.Equal(d, tt.want, d.Cursor("T", "g", 0).Offset(), tt.calls)
		}
	})
}

// gapMakers delete all messages of T so far.
var gapMakers = map[string]func(*depot){
	"retention": func(d *depot) {
		d.fill(2)
		d.expire(rocketstore.ExpireOptions{})
	},
	"trim": func(d *depot) {
		info, _ := d.Queue("T", 0)
		require.NoError(d, d.Trim(d.Context(), "T", 0, info.Max))
	},
}

func TestAReaderIsToldOfAGapOnceAndGoesOn(t *testing.T) {
	for name, makeGap := range gapMakers {
		t.Run(name, func(t *testing.T) {
			inEachLoop(t, func(d *depot, run func(func(*commitlog.Record)) string) {
				d.putWords("T", "a")
				require.Equal(d, "a", run(d.bill))
				d.putWords("T", "lost lost")
				makeGap(d)
				d.putWords("T", "b c")

				require.NoError(d, d.Close(d.Context()))
				d.opts.ReadOnly = true
				d.open()
				require.Equal(d, "gap", run(d.bill))
				require.EqualValues(d, 1, d.Cursor("T", "g", 0).Offset(), "a read-only store commits nothing")
				require.NoError(d, d.Close(d.Context()))

				d.opts.ReadOnly = false
				d.open()
				require.Equal(d, "gap", run(d.bill))
				require.NoError(d, d.Close(d.Context()))
				d.open()
				require.Equal(d, "b c", run(d.bill))
			})
		})
	}
}

func TestAReaderIsToldOfAGapThatOvertakesIt(t *testing.T) {
	for name, makeGap := range gapMakers {
		t.Run(name, func(t *testing.T) {
			inEachLoop(t, func(d *depot, run func(func(*commitlog.Record)) string) {
				d.putWords("T", "a "+strings.Repeat("lost ", 40)) // more than one poll returns
				seen := run(func(r *commitlog.Record) {
					if r.QueueOffset == 0 {
						makeGap(d)
						d.putWords("T", "b")
					}
					require.NoError(d, d.Cursor("T", "g", 0).Commit(*r))
				})
				require.Regexp(d, "^a( lost)* gap$", seen)
				require.Equal(d, "b", run(d.bill))
			})
		})
	}
}

// pollInBackground polls and commits for the group g. Its result returns what has come since the last call.
func (d *depot) pollInBackground(topics ...string) (news func() string) {
	var cursors []rocketstore.Cursor
	for _, topic := range topics {
		cursors = append(cursors, d.Cursor(topic, "g", 0))
	}
	got := make(chan string, 1000)
	go func() {
		for p, err := range d.PollCursors(d.Context(), cursors...) {
			if err == nil {
				err = p.Cursor.Commit(p.Record)
			}
			got <- wordFor(&p.Record, err)
		}
	}()
	return func() string { return wordsAfterASecond(got) }
}

func TestPollCursorsObeysEachChangeOfItsGroup(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		ctx, g := d.Context(), d.ConsumerGroup("g")
		d.putWords("T", "a b")
		d.putWords("U", "x")
		news := d.pollInBackground("T", "U")
		require.Equal(d, "a b x", news())
		require.NoError(d, d.rewind())
		require.Equal(d, "a b", news())

		require.NoError(d, g.Pause(ctx))
		d.putWords("T", "trimmed c")
		d.putWords("U", "y")
		require.Empty(d, news())
		require.NoError(d, d.Trim(ctx, "T", 0, 3))
		require.NoError(d, g.Resume(ctx))
		require.ElementsMatch(d, []string{"gap", "c", "y"}, strings.Fields(news()))

		require.NoError(d, g.SetRate(ctx, 10))
		d.putWords("U", strings.Repeat("z ", 15))
		first := len(strings.Fields(news()))
		require.InDelta(d, 10, first, 1)
		require.Len(d, strings.Fields(news()), 15-first)

		require.NoError(d, d.deleteGroup())
		require.Equal(d, "closed", news())
		require.Empty(d, (*assembly.Store)(d.Store).ConsumedTopics("g"))
	})
}

func TestAPausedPollKeepsNoSegmentOnTheDisk(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.SetConsumerOffset("T", "g", 0, 0)
		require.NoError(d, d.ConsumerGroup("g").Pause(d.Context()))
		d.putWords("T", "a")
		d.fill(2)
		news := d.pollInBackground("T")
		require.Empty(d, news())
		before := d.disk.Used()
		gone := d.expire(rocketstore.ExpireOptions{})
		require.Empty(d, news())
		require.Greater(d, before-d.disk.Used(), gone.LogStart-depotSegment/2)
		require.NoError(d, d.ConsumerGroup("g").Resume(d.Context()))
		require.Equal(d, "gap", news())
	})
}

func TestPollCursorsGivesEachQueueItsTurn(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putWords("T", strings.Repeat("a ", 100))
		d.putWords("U", "x")
		require.Equal(d, strings.Repeat("a ", 32)+"x"+strings.Repeat(" a", 68), d.pollInBackground("T", "U")())
	})
}

func TestPollCursorsRefusesWhatItCannotRead(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.SetConsumerOffset("Ahead", "g", 0, 9)
		for want, cursors := range map[string][]rocketstore.Cursor{
			"at least one cursor":       nil,
			"does not come from this":   {{}},
			`the groups "g" and "h"`:    {d.Cursor("T", "g", 0), d.Cursor("U", "h", 0)},
			`topic "a b"`:               {d.Cursor("a b", "g", 0)},
			"past the end of the queue": {d.Cursor("T", "g", 0), d.Cursor("Ahead", "g", 0)},
		} {
			var errs []string
			for _, err := range d.PollCursors(d.Context(), cursors...) {
				errs = append(errs, fmt.Sprint(err))
			}
			require.Len(d, errs, 1, want)
			require.Contains(d, errs[0], want)
		}
	})
}
