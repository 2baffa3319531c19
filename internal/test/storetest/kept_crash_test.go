package storetest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// passCut is a power cut during the second pass of a store. The first pass has kept lines, timers and jobs, of which some have
// ended since. So the second one must drop those, write the file again, and add what is new.
type passCut struct {
	after int // steps of the disk; negative for no cut
	full  bool
	plant func(*crashfs.FS)
	seeds uint64
}

// run returns the steps of the pass, and what is wrong in the images.
func (c passCut) run(t *testing.T) (steps int, wrong string) {
	var disk *crashfs.FS
	inDepot(t, func(o *rocketstore.Options) {
		disk = crashfs.New(o.FS)
		o.FS, o.Retention.Interval, o.Retention.Every = disk, 1, time.Hour
	}, func(d *depot) {
		for i, delay := range []time.Duration{time.Hour, 2 * time.Second, time.Hour} {
			m := &message.Message{Topic: "Timed", Body: fmt.Append(nil, i)}
			m.SetDeliverAt(time.Now().Add(delay))
			d.put(m)
			d.put(&message.Message{Topic: "Jobs", Body: fmt.Append(nil, i)})
		}
		var lines []line
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			jobs := receive()
			for _, j := range jobs {
				require.NoError(d, j.Extend(d.Context(), time.Hour))
			}
			lines = d.sprinkle("Audit", 4, 100)
			d.dropBusy()
			require.False(d, d.keptList().IsEmpty())
			require.NoError(d, jobs[1].Ack(d.Context()))
		})
		time.Sleep(5 * time.Second)
		require.NoError(d, d.Trim(d.Context(), "Audit", 0, 2))
		lines = append(lines, d.sprinkle("Audit", 4, 100)...)
		if c.full {
			d.fillDisk()
		}
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		require.NoError(d, d.Sync())
		synctest.Wait()

		before := disk.Steps()
		if c.plant != nil {
			require.NoError(d, disk.SyncAll())
			c.plant(disk)
		}
		if c.after >= 0 {
			disk.CrashAfter(before + c.after)
		}
		done, err := d.Expire(d.Context(), rocketstore.ExpireOptions{})
		steps = disk.Steps() - before
		require.True(d, c.after >= 0 || err == nil && done.LogStart > lines[6].PhysicalOffset, "%+v, %v", done, err)
		disk.Crash()
		_ = d.Abandon() // the power is off
		for seed := uint64(0); seed < c.seeds && wrong == ""; seed++ {
			wrong = wrongAfterPass(d, disk.Image(seed), lines)
		}
	})
	return steps, wrong
}

func wrongAfterPass(d *depot, image mappedfile.FS, lines []line) string {
	d.opts.FS, d.opts.Now = image, func() int64 { return time.Now().Add(2 * time.Hour).UnixMilli() }
	s, err := rocketstore.Open("", &d.opts)
	if err != nil {
		return err.Error()
	}
	d.Store = s
	defer func() { require.NoError(d, s.Abandon()) }()
	for range 2 { // the next pass goes on
		for i, l := range lines {
			if n := l.found(d, s); n != 3*min(1, i/2) {
				return fmt.Sprintf("line %d is found by %d names", i, n)
			}
		}
		if _, err := s.Expire(d.Context(), rocketstore.ExpireOptions{}); err != nil {
			return err.Error()
		}
	}
	var jobs []string
	d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
		for got := receive(); len(got) > 0; got = receive() {
			for _, j := range got {
				jobs = append(jobs, fmt.Sprint(j.ID().Offset, "=", string(j.Message.Body)))
				require.NoError(d, j.Ack(d.Context()))
			}
		}
	})
	slices.Sort(jobs)
	if got := fmt.Sprint(d.arrived("Timed"), jobs); got != "[1 0 2] [0=0 2=2]" {
		return "timers and jobs: " + got
	}
	return ""
}

func TestAPowerCutDuringAPassLosesNothingAndRevivesNothing(t *testing.T) {
	t.Parallel()
	for _, full := range []bool{false, true} {
		steps, wrong := passCut{after: -1, full: full, seeds: 2}.run(t)
		require.Empty(t, wrong)
		require.Greater(t, steps, 20)
		for after := 0; after < steps; after += longtest.Size(5, 1) {
			_, wrong := passCut{after: after, full: full, seeds: longtest.Size[uint64](3, 6)}.run(t)
			require.Empty(t, wrong, "after %d of %d steps; full disk: %t", after, steps, full)
		}
	}
}

func TestPowerCutsDuringAPassSeePlantedBugs(t *testing.T) {
	for name, plant := range map[string]func(*crashfs.FS){
		"the file is not synced": func(c *crashfs.FS) { c.Ignore(crashfs.OpSync, "commitlog/kept-*") },
		"the list is not synced": func(c *crashfs.FS) { c.Ignore(crashfs.OpSync, "commitlog/kept.list*") },
	} {
		_, wrong := passCut{after: -1, plant: plant, seeds: 1}.run(t)
		require.NotEmpty(t, wrong, name)
	}
}
