package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func (d *depot) oldest(topic string) int64 {
	info, _ := d.Queue(topic, 0)
	return info.Min
}

func TestMissedCountsTheJobsThatALimitTakes(t *testing.T) {
	const jobs = 1000
	inDepot(t, limitedTo(2<<20, ""), func(d *depot) {
		received := 0
		d.jobs.MayExpire = true
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			for range jobs {
				d.put(&message.Message{Topic: "Jobs", Body: make([]byte, jobSize)})
			}
			time.Sleep(time.Second)
			require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{})) // a job that goes while it runs counts too
			received = d.finishAll(receive, jobs, d.ack)
		})
		require.Less(d, received, jobs)
		require.EqualValues(d, jobs-received, d.status("Jobs", "g").Missed)
		d.restart()
		d.flow(4 << 20)
		require.EqualValues(d, jobs-received, d.status("Jobs", "g").Missed)
		require.NoError(d, d.ConsumerGroup("g").Delete(d.Context()))
		require.Zero(d, d.status("Jobs", "g").Missed)
	})
}

func TestMissedLeavesOutWhatIsNoLoss(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		require.NoError(d, d.SetCompacted("Prices"))
		for _, topic := range []string{"Busy", "Prices"} {
			d.SetConsumerOffset(topic, "slow", 0, 0)
		}
		d.SetConsumerOffset("Busy", "prompt", 0, 0)
		require.NoError(d, d.SaveConsumerOffsets())
		d.put(msg("Prices", 0, "1", "tag", "key"))
		d.put(msg("Prices", 0, "2", "tag", "key"))
		d.fill(4)
		d.SetConsumerOffset("Busy", "prompt", 0, 64) // and not saved
		require.NoError(d, d.Trim(d.Context(), "Busy", 0, 20))
		d.expire(rocketstore.ExpireOptions{})
		d.restart()
		d.SetConsumerOffset("Busy", "late", 0, 0)
		require.NoError(d, d.SaveConsumerOffsets())
		d.restart()
		require.Equal(d, d.oldest("Busy")-20, d.status("Busy", "slow").Missed)
		require.Zero(d, d.status("Prices", "slow").Missed)
		require.Zero(d, d.status("Busy", "prompt").Missed)
		require.Zero(d, d.status("Busy", "late").Missed)
	})
}

func TestMissedCountsWhatTopicAgeTakes(t *testing.T) {
	aged := func(o *rocketstore.Options) { o.Retention.TopicAge = func(string) time.Duration { return time.Second } }
	inDepot(t, aged, func(d *depot) {
		d.SetConsumerOffset("Busy", "g", 0, 5)
		d.fill(2)
		time.Sleep(2 * time.Minute)
		require.EqualValues(d, 32-5, d.status("Busy", "g").Missed)
	})
}

func TestMissedCountsTheJobsThatForceTakes(t *testing.T) {
	inDepot(t, forbidKept, func(d *depot) {
		leaveJob(d)
		d.fill(2)
		d.opts.HoldDelayed = true
		d.restart()
		require.EqualValues(d, 1, d.expire(rocketstore.ExpireOptions{Force: true}).Dropped.Jobs)
		require.EqualValues(d, 1, d.status("Jobs", "g").Missed)
	})
}

func TestMissedCountsWhatOthersHaveDeleted(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		inDepot(t, noRules, func(d *depot) {
			d.SetConsumerOffset("Busy", "g", 0, 5)
			d.fill(4)
			_, err := d.Expire(d.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
			require.NoError(d, err)
			require.NoError(d, d.Close(d.Context()))
			require.NoError(d, d.disk.Remove("commitlog/"+mappedfile.SegmentName(depotSegment)))
			if damaged {
				require.NoError(d, safefile.Replace[mappedfile.File](d.disk, layout.Missed, []byte("{"), 0o640))
			}
			d.open()
			want := d.oldest("Busy") - 5
			require.Greater(d, want, int64(20))
			d.SetConsumerOffset("Busy", "g", 0, 64)
			require.NoError(d, d.SaveConsumerOffsets())
			d.restart()
			require.Equal(d, want, d.status("Busy", "g").Missed)
		})
	}
}
