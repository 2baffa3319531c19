package workqueue_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/workqueue"
)

func reminder(i int) string { return "remind-" + strconv.Itoa(i) }

// putNamed puts n named jobs for a time, and returns the id of the last.
func putNamed(tb testing.TB, store *rocketstore.Store, q *workqueue.Queue, n int, at time.Time) workqueue.ID {
	var last *workqueue.ID
	for i := 0; i < n; {
		b := store.NewBatch()
		for end := min(n, i+500); i < end; i++ {
			last = q.PutIn(b, bodyOf("x"), &workqueue.PutOptions{Name: reminder(i), At: at})
		}
		_, err := b.Commit(tb.Context())
		require.NoError(tb, err)
	}
	return *last
}

func TestANamedJobTakesLittleMemory(t *testing.T) {
	longtest.Only(t)
	const n = 1_000_000
	for state, wait := range map[workqueue.State]time.Duration{workqueue.Unread: -time.Hour, workqueue.Scheduled: time.Hour} {
		t.Run(state.String(), func(t *testing.T) {
			store := fill(t, 0, 0, nil)
			q := work(t, store, workqueue.Options{})
			before := heap()
			last := putNamed(t, store, q, n, time.Now().Add(wait))
			info, err := q.Find(t.Context(), reminder(n-1))
			require.NoError(t, err)
			require.Equal(t, []any{last, state}, []any{info.ID, info.State})
			each := (heap() - before) / n
			t.Logf("a named job takes %d bytes", each)
			require.LessOrEqual(t, each, int64(150))
		})
	}
}

// BenchmarkNamed shows that a call costs the same among few and many jobs. Only "first" reads them all.
func BenchmarkNamed(b *testing.B) {
	for _, n := range []int{1000, 1_000_000} {
		for state, wait := range map[workqueue.State]time.Duration{workqueue.Unread: -time.Hour, workqueue.Scheduled: time.Hour} {
			b.Run(fmt.Sprintf("%v=%d", state, n), func(b *testing.B) {
				ctx, store, at := b.Context(), fill(b, 0, 0, nil), time.Now().Add(wait)
				q := work(b, store, workqueue.Options{})
				last := putNamed(b, store, q, n, at)
				run := func(name string, call func(i int) error) {
					b.Run(name, func(b *testing.B) {
						b.ReportAllocs()
						for i := 0; b.Loop(); i++ {
							if err := call(i); err != nil {
								b.Fatal(err)
							}
						}
					})
				}
				find := func(i int) error {
					_, err := q.Find(ctx, reminder(i*7919%n))
					return err
				}
				run("get", func(int) error {
					_, err := q.Get(ctx, last)
					return err
				})
				run("find", find)
				run("replace", func(i int) error {
					_, err := q.Put(ctx, bodyOf("x"), &workqueue.PutOptions{Name: reminder(i * 7919 % n), At: at, Replace: true})
					return err
				})
				if state == workqueue.Unread {
					run("first", func(i int) error {
						require.NoError(b, q.Close(ctx))
						q = work(b, store, workqueue.Options{})
						return find(i)
					})
				}
			})
		}
	}
}
