package storetest

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// depot is a store in memory whose oldest segment holds pending work, on the clock of package synctest.
type depot struct {
	*testing.T
	*rocketstore.Store
	disk *memfs.FS
	opts rocketstore.Options
	jobs workqueue.Options
}

const depotSegment = 64 << 10

func inDepot(t *testing.T, configure func(*rocketstore.Options), run func(d *depot)) {
	synctest.Test(t, func(t *testing.T) {
		d := &depot{T: t, disk: memfs.New()}
		d.opts = rocketstore.Options{
			FS: d.disk, SegmentSize: depotSegment, QueueSegmentSize: 4000, IndexSlots: 10, IndexEntries: 1000, DelayLevels: "1s 3m",
			Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600}, DedupWindow: 3 * time.Minute,
		}
		configure(&d.opts)
		d.open()
		defer func() { require.NoError(t, d.Abandon()) }()
		run(d)
	})
}

func (d *depot) open() {
	var err error
	d.Store, err = rocketstore.Open("", &d.opts)
	require.NoError(d, err)
}

// restart kills the store once the log is durable.
func (d *depot) restart() {
	require.NoError(d, d.Sync())
	require.NoError(d, d.Abandon())
	d.open()
}

func (d *depot) put(m *message.Message) rocketstore.PutResult {
	res, err := d.Put(d.Context(), m)
	require.NoError(d, err)
	return res
}

func (d *depot) tryPut() error {
	_, err := d.Put(d.Context(), &message.Message{Topic: "Busy", Body: bytes.Repeat([]byte("x"), 4000)})
	return err
}

func (d *depot) fill(segments int) {
	for range segments * 16 {
		require.NoError(d, d.tryPut())
	}
	synctest.Wait()
}

// fillDisk lets another program take every free block, and puts until the log has used those that it has.
func (d *depot) fillDisk() {
	synctest.Wait()
	d.disk.Limit(d.disk.Used())
	err := d.tryPut()
	for ; err == nil; err = d.tryPut() {
		synctest.Wait()
	}
	require.ErrorIs(d, err, rocketstore.ErrDiskFull)
	synctest.Wait()
	d.disk.Limit(d.disk.Used())
}

func (d *depot) commit(build func(*rocketstore.Batch)) error {
	b := d.NewBatch()
	build(b)
	_, err := b.Commit(d.Context())
	return err
}

func (d *depot) expire(o rocketstore.ExpireOptions) rocketstore.Expired {
	o.MaxBytes = 1
	done, err := d.Expire(d.Context(), o)
	require.NoError(d, err)
	return done
}

func (d *depot) start() int64 {
	start, _ := d.Bounds()
	return start
}

func (d *depot) arrived(topic string) (all []string) {
	for r, err := range d.Messages(topic, 0, rocketstore.FromOldest) {
		require.NoError(d, err)
		all = append(all, string(r.Body))
	}
	return all
}

func (d *depot) withJobs(use func(q *workqueue.Queue, receive func() []*workqueue.Job)) {
	q, err := workqueue.Open(d.Store, "Jobs", "g", &d.jobs)
	require.NoError(d, err)
	use(q, func() []*workqueue.Job {
		soon, cancel := context.WithTimeout(d.Context(), 5*time.Second)
		defer cancel()
		jobs, _ := q.Receive(soon, 10) // no job is an answer too
		return jobs
	})
	require.NoError(d, q.Close(d.Context()))
}

// holder is one way in which a service needs the oldest segment.
type holder struct {
	name         string
	dialect      string
	leavePending func(d *depot)
	counted      rocketstore.Owed // if it is not copied
	pins         bool             // no kept file can hold it
	// settle brings the pending work to its end, three minutes at the latest after leavePending. It checks what a consumer gets.
	settle func(d *depot)
}

// holders has an entry for each service. A new one gets the tests below by adding one.
func holders() []holder {
	waiting := func(set func(*message.Message)) func(*depot) {
		return func(d *depot) {
			m := &message.Message{Topic: "T", Body: []byte("pending")}
			set(m)
			d.put(m)
		}
	}
	arrives := func(d *depot) { require.Equal(d, []string{"pending"}, d.arrived("T")) }
	delayed := func(d *depot) {
		awaitArrival(d)
		arrives(d)
	}
	prepare := waiting(func(m *message.Message) {
		m.SysFlag, m.Properties = message.FlagPrepared, message.Properties("TRAN_MSG\x01true\x02PGROUP\x01producers\x02UNIQ_KEY\x01A\x02")
	})
	commit := func(d *depot) {
		for open, err := range d.OpenTransactions(d.Context()) {
			require.NoError(d, err)
			_, err = d.EndTransaction(d.Context(), rocketstore.TransactionEnd{
				ProducerGroup: "producers", PreparedOffset: open.PhysicalOffset, Number: open.Number, Commit: true,
			})
			require.NoError(d, err)
		}
		arrives(d)
	}
	return []holder{
		{name: "delay", leavePending: waiting(func(m *message.Message) { m.SetDelayLevel(2) }), counted: rocketstore.Owed{Delayed: 1}, settle: delayed},
		{name: "timer", leavePending: waiting(func(m *message.Message) { m.SetDeliverAt(time.Now().Add(3 * time.Minute)) }), counted: rocketstore.Owed{Delayed: 1}, settle: delayed},
		{name: "half message", leavePending: prepare, counted: rocketstore.Owed{Transactions: 1}, settle: commit},
		{name: "state table", dialect: "3.1", pins: true, leavePending: prepare, counted: rocketstore.Owed{Transactions: 1}, settle: commit},
		{name: "id", leavePending: leaveID, counted: rocketstore.Owed{IDs: 1}, settle: settleID},
		{name: "offset", leavePending: leaveOffset, settle: settleOffset},
		{name: "job", leavePending: leaveJob, counted: rocketstore.Owed{Jobs: 1}, settle: settleJob},
		{name: "value", leavePending: leaveValue, settle: settleValue},
		{name: "compacted key", leavePending: leaveKey, settle: arrives},
	}
}

func awaitArrival(d *depot) {
	for i := 0; i < 200 && len(d.arrived("T")) == 0; i++ {
		time.Sleep(time.Second)
	}
}

func leaveID(d *depot) { require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.IfNew("a") })) }

func settleID(d *depot) {
	if d.Err() == nil {
		require.ErrorIs(d, d.commit(func(b *rocketstore.Batch) { b.IfNew("a") }), rocketstore.ErrDuplicate)
	}
	time.Sleep(3 * time.Minute)
}

func leaveOffset(d *depot) {
	d.put(&message.Message{Topic: "T"})
	require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.SetOffset("T", "g", 0, 1) }))
}

func settleOffset(d *depot) {
	require.Equal(d, map[int32]int64{0: 1}, (*assembly.Store)(d.Store).GroupOffsets("T", "g"))
}

func leaveJob(d *depot) {
	d.put(&message.Message{Topic: "Jobs", Body: []byte("pending")})
	d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
		require.NoError(d, receive()[0].Retry(d.Context(), 3*time.Minute))
	})
}

func settleJob(d *depot) {
	d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
		var got []string
		for began := time.Now(); time.Since(began) < 200*time.Second; {
			for _, j := range receive() {
				got = append(got, string(j.Message.Body))
				require.NoError(d, j.Ack(d.Context()))
			}
		}
		require.Equal(d, []string{"pending"}, got)
	})
}

func leaveValue(d *depot) {
	require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.SetValue("key", []byte("pending")) }))
}

func settleValue(d *depot) {
	value, _, err := d.Value(d.Context(), "key")
	require.NoError(d, err)
	require.Equal(d, "pending", string(value))
}

func leaveKey(d *depot) {
	require.NoError(d, d.SetCompacted("T"))
	d.put(msg("T", 0, "pending", "tag", "key"))
}

func forEachHolder(t *testing.T, configure func(*rocketstore.Options), run func(d *depot, c holder)) {
	for _, c := range holders() {
		t.Run(c.name, func(t *testing.T) {
			inDepot(t, func(o *rocketstore.Options) { o.Dialect = c.dialect; configure(o) }, func(d *depot) {
				c.leavePending(d)
				d.fill(6)
				run(d, c)
			})
		})
	}
}

// withAndWithoutKept is forEachHolder with kept files and without them. c.counted is what holds the oldest segment then.
func withAndWithoutKept(t *testing.T, run func(d *depot, c holder)) {
	t.Run("forbidden", func(t *testing.T) { forEachHolder(t, forbidKept, run) })
	forEachHolder(t, noRules, func(d *depot, c holder) {
		if !c.pins {
			c.counted = rocketstore.Owed{}
		}
		run(d, c)
	})
}

func noRules(*rocketstore.Options) {}

func TestEachServiceKeepsWhatIsPending(t *testing.T) {
	withAndWithoutKept(t, func(d *depot, c holder) {
		_, end := d.Bounds()
		foreseen := d.expire(rocketstore.ExpireOptions{DryRun: true})
		_, after := d.Bounds()
		require.Equal(d, end, after, "a dry run writes nothing")
		done := d.expire(rocketstore.ExpireOptions{})
		require.Equal(d, c.counted, foreseen.Kept)
		require.Equal(d, c.counted, done.Kept)
		require.Equal(d, c.counted == rocketstore.Owed{}, d.start() >= 5*depotSegment)
		require.Equal(d, foreseen.LogStart, d.start())
		require.Zero(d, done.Dropped)

		d.restart() // what it has saved must be enough
		c.settle(d)
		d.fill(2)
		require.Zero(d, d.expire(rocketstore.ExpireOptions{}).Kept)
		require.EqualValues(d, 1, d.Stats().Segments)
	})
}

func TestForceTakesOnlyWhatCannotBeCopied(t *testing.T) {
	withAndWithoutKept(t, func(d *depot, c holder) {
		done := d.expire(rocketstore.ExpireOptions{Force: true})
		require.Equal(d, c.counted, done.Dropped)
		require.GreaterOrEqual(d, d.start(), int64(5*depotSegment))
		d.restart()
		if c.counted == (rocketstore.Owed{}) {
			c.settle(d)
		}
	})
}

func TestNoServiceKeepsAFullDiskFull(t *testing.T) {
	for _, restart := range []bool{false, true} {
		withAndWithoutKept(t, func(d *depot, c holder) {
			d.fillDisk()
			if restart {
				d.restart()
				d.fillDisk()
			}
			require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
			d.expire(rocketstore.ExpireOptions{})
			if c.counted != (rocketstore.Owed{}) {
				require.ErrorContains(d, d.Err(), "still owes")
			} else {
				require.NoError(d, d.tryPut())
			}
			c.settle(d)
			d.expire(rocketstore.ExpireOptions{})
			require.NoError(d, d.Err())
			require.NoError(d, d.tryPut())
		})
	}
}

func TestNoServiceOutlastsRefuseRatio(t *testing.T) {
	forEachHolder(t, noRules, func(d *depot, c holder) {
		d.opts.Retention = rocketstore.Retention{RefuseRatio: 0.9, Usage: fullUntilDeletion(d)}
		d.restart()
		synctest.Wait()
		require.ErrorAs(d, d.tryPut(), new(*retention.Full))
		c.settle(d)
		d.expire(rocketstore.ExpireOptions{})
		require.NoError(d, d.tryPut())
	})
}

// fullUntilDeletion returns a disk that is too full while the log has its first segment.
func fullUntilDeletion(d *depot) func() (mappedfile.Usage, error) {
	return func() (mappedfile.Usage, error) {
		files, err := d.disk.ReadDir("commitlog")
		if err == nil && files[0].Name() == mappedfile.SegmentName(0) {
			return mappedfile.Usage{Used: 91, Total: 100}, nil
		}
		return mappedfile.Usage{Used: 50, Total: 100}, err
	}
}

// forbidKept lets a pending record hold its segment.
func forbidKept(o *rocketstore.Options) { o.Retention.NoKeptFiles = true }

// forbidding adds forbidKept to some options.
func forbidding(configure func(*rocketstore.Options)) func(*rocketstore.Options) {
	return func(o *rocketstore.Options) {
		configure(o)
		forbidKept(o)
	}
}
