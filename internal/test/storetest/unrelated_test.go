package storetest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// stallOnNewQueue makes dispatch wait for a gate when it creates the folder of the topic Slow.
func stallOnNewQueue(folders *faultfs.Gate) func(*rocketstore.Options) {
	return func(o *rocketstore.Options) {
		o.FS = faultfs.On(o.FS, faultfs.Mkdir, func(c faultfs.Call) error {
			if strings.HasSuffix(c.Name, "Slow/0") {
				folders.Wait()
			}
			return c.Do()
		})
	}
}

func TestAReadWaitsOnlyForItsOwnQueue(t *testing.T) {
	firstOf := func(all records) (int, error) {
		for _, err := range all {
			return 1, err
		}
		return 0, nil
	}
	// Each read counts the messages or values that it finds, up to the given number.
	for name, tt := range map[string]struct {
		most int
		read func(*depot, *workqueue.Queue) (int, error)
	}{
		"Value": {1, func(d *depot, _ *workqueue.Queue) (int, error) {
			v, _, err := d.Value(d.Context(), "first")
			return len(v), err
		}},
		"Values": {2, func(d *depot, _ *workqueue.Queue) (int, error) {
			all, err := d.Values(d.Context(), "")
			return len(all), err
		}},
		"Queue": {2, func(d *depot, _ *workqueue.Queue) (int, error) {
			info, _ := d.Queue("T", 0)
			return int(info.Max), nil
		}},
		"Get at the end": {2, func(d *depot, _ *workqueue.Queue) (int, error) {
			res, err := d.Get(d.Context(), rocketstore.GetRequest{Topic: "T", Offset: 1})
			defer res.Release()
			return int(res.Max), err
		}},
		"Messages": {2, func(d *depot, _ *workqueue.Queue) (int, error) { return len(d.arrived("T")), nil }},
		"OffsetAt": {2, func(d *depot, _ *workqueue.Queue) (int, error) {
			at, err := d.OffsetAt(d.Context(), "T", 0, time.Now().UnixMilli()+1)
			return int(at), err
		}},
		"Tail": {1, func(d *depot, _ *workqueue.Queue) (int, error) { return firstOf(d.Tail(d.Context(), "T", 0, 0)) }},
		"Poll": {2, func(d *depot, _ *workqueue.Queue) (int, error) {
			results, err := d.Poll(d.Context(), []rocketstore.GetRequest{{Topic: "T"}, {Topic: "Unknown"}})
			defer results[0].Release()
			return len(results[0].Records), err
		}},
		"Receive": {2, func(d *depot, q *workqueue.Queue) (int, error) {
			jobs, err := q.Receive(d.Context(), 10)
			return len(jobs), err
		}},
	} {
		for _, related := range []bool{false, true} {
			var folders faultfs.Gate
			inDepot(t, stallOnNewQueue(&folders), func(d *depot) {
				defer folders.Open()
				store := func(key string) {
					require.NoError(d, d.commit(func(b *rocketstore.Batch) {
						b.Put(&message.Message{Topic: "T"})
						b.SetValue(key, []byte{1})
					}))
				}
				store("first")
				q, err := workqueue.Open(d.Store, "T", "g", nil)
				require.NoError(d, err)
				synctest.Wait()
				folders.Shut()
				d.putWords("Slow", "x")
				want := 1
				if related {
					store("second")
					want = tt.most
				}
				found := make(chan int, 1)
				go func() {
					n, failure := tt.read(d, q)
					err = failure
					found <- n
				}()
				synctest.Wait()
				require.Equal(d, related, len(found) == 0, "%s waits", name)
				folders.Open()
				require.Equal(d, want, <-found, name)
				require.NoError(d, err, name)
			})
		}
	}
}

func TestAWaitingWorkerGetsTheFirstMessageOfAQueueAtOnce(t *testing.T) {
	for _, o := range []workqueue.Options{{}, {Ordered: true}, {Priority: true}} {
		inDepot(t, noRules, func(d *depot) {
			q, err := workqueue.Open(d.Store, "T", "g", &o)
			require.NoError(d, err)
			done := make(chan error, 10)
			go func() {
				for job, err := range q.Jobs(d.Context()) {
					if err == nil {
						done <- job.Ack(d.Context())
					}
				}
			}()
			for id := range int32(4) {
				synctest.Wait()
				d.put(&message.Message{Topic: "T", QueueID: id})
				synctest.Wait() // no time passes
				require.Len(d, done, 1, "queue %d with %+v", id, o)
				require.NoError(d, <-done)
			}
		})
	}
}
