package tune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/bench/system"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of the space on the disk, in bytes.
const (
	maxLog     = 1280 << 20 // of the store that takes the puts
	maxBacklog = 256 << 20  // of all consumers together
)

// rig is the real machine.
type rig struct {
	Config
	home        string // holds all files
	timer       *Timer
	sources     []*workload.Source // one for each writer
	consumers   []*consumer
	maxLog      int64
	maxUnsynced int64 // what the disk syncs in two seconds; more would leave the length of a run to the page cache
	warnings    []string
}

func (r *rig) open(ctx context.Context) (err error) {
	r.timer = NewTimer()
	if r.home, err = os.MkdirTemp(r.Dir, "storectl-bench-"); err != nil {
		return err
	}
	for r.SegmentSize < 2*int64(r.Profile.MaxBody()) {
		r.SegmentSize *= 2
	}
	if r.maxLog = min(maxLog, newdir.FreeSpace(r.home)/3); r.maxLog < maxLog {
		r.warnings = append(r.warnings, fmt.Sprintf("the disk has little room, so each run deleted its log beyond %d MiB, which costs time", r.maxLog>>20))
	}
	speed, err := writeSpeed(ctx, filepath.Join(r.home, "probe"), min(r.maxLog/2, 64<<20), r.Unit)
	if err != nil {
		return err
	}
	r.maxUnsynced = max(min(2*speed, r.maxLog*3/4), 1<<20)
	r.sources = r.Profile.Sources(r.Writers)
	return r.makeConsumers(ctx)
}

func (r *rig) close() error {
	r.timer.Close()
	return os.RemoveAll(r.home)
}

// writeSpeed returns the most bytes a second that the disk has synced, in writes that double up to a size or a time.
func writeSpeed(ctx context.Context, name string, most int64, limit time.Duration) (speed int64, err error) {
	f, err := os.Create(name)
	if err != nil {
		return 0, err
	}
	const piece = 1 << 20
	noise := workload.Noises(piece, 1)[0]
	for size, start := int64(piece), time.Now(); size <= most && time.Since(start) < limit && err == nil; size *= 2 {
		began := time.Now()
		for done := int64(0); done < size && err == nil; done += piece {
			_, err = f.Write(noise.Next(piece))
		}
		if err == nil {
			err = f.Sync()
		}
		err = errors.Join(err, ctx.Err())
		speed = max(speed, int64(float64(size)/max(time.Since(began), time.Microsecond).Seconds()))
	}
	return speed, errors.Join(err, f.Close(), os.Remove(name))
}

func (r *rig) idle(ctx context.Context) (late time.Duration, diskBusy float64, err error) {
	before := system.Read(r.home)
	out, err := (&pacedLoad{
		Writers: 1, Length: r.Unit, Grace: r.Unit, Sleep: r.timer.Sleep,
		Gap: func() time.Duration { return min(200*time.Microsecond, r.Unit/MinSamples) }, Put: func(int) error { return nil },
	}).Run(ctx)
	after := system.Read(r.home)
	return out.Times.Percentile(0.99), float64(after.DiskBusy-before.DiskBusy) / float64(after.At.Sub(before.At)), err
}

func (r *rig) openStore(dir string, o rocketstore.Options) (*rocketstore.Store, error) {
	o.SegmentSize, o.MaxMessageSize = r.SegmentSize, int32(min(r.SegmentSize*3/4, 1<<30))
	o.IndexSlots, o.IndexEntries = 1<<20, 4<<20
	return rocketstore.Open(dir, &o)
}

func (r *rig) run(ctx context.Context, p plan) (f figures, err error) {
	dir, o := filepath.Join(r.home, "puts"), r.options(p.setting)
	o.Retention.MaxBytes = max(r.maxLog, 2*r.SegmentSize)
	s, err := r.openStore(dir, o)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, s.Abandon(), os.RemoveAll(dir)) }()
	if err := r.makeQueues(ctx, s); err != nil {
		return f, err
	}
	put, before := r.putter(ctx, s, o.SyncTimeout == rocketstore.NoTimeout), system.Read(r.home)
	stop := r.startConsumers(ctx, p.rate)
	if p.fixed > 0 {
		f.Point, err = r.atFixedRate(ctx, p, put)
	}
	began := time.Now()
	if err == nil && p.flatOut == 0 {
		err = s.Sync()
		if err == nil {
			err = dispatched(ctx, s)
		}
		f.Drain = time.Since(began)
	} else if err == nil {
		f.peak, err = r.flatOut(ctx, s, p.flatOut, put)
	}
	readErr := stop(&f.Point)
	after := system.Read(r.home)
	f.FromDisk = float64(after.Read-before.Read) / after.At.Sub(before.At).Seconds()
	f.others = float64(after.Others-before.Others) / float64(max(after.All-before.All, time.Second))
	return f, cmp.Or(ctx.Err(), err, readErr)
}

// makeQueues creates the files of the queues, which a store in use already has.
func (r *rig) makeQueues(ctx context.Context, s *rocketstore.Store) error {
	const together = 64
	start, limit := time.Now(), max(20*r.Unit, 5*time.Second)
	for _, t := range r.Profile.Topics {
		for first := 0; first < t.Queues; first += together {
			if time.Since(start) > limit {
				return fmt.Errorf("creating the workload's queues takes over %v; give it fewer, or %s", limit, longer)
			}
			var all sync.WaitGroup
			errs := make([]error, min(together, t.Queues-first))
			for i := range errs {
				all.Go(func() {
					_, err := s.Put(ctx, &message.Message{Topic: t.Name, QueueID: int32(first + i), Body: []byte{0}})
					errs[i] = unlessSlow(err)
				})
			}
			all.Wait()
			if err := cmp.Or(ctx.Err(), cmp.Or(errs...)); err != nil {
				return err
			}
			if err := dispatched(ctx, s); err != nil {
				return err
			}
		}
	}
	return s.Sync()
}

// unlessSlow drops the error of a put that has waited too long for its sync. That is a figure and no failure.
func unlessSlow(err error) error {
	if errors.Is(err, rocketstore.ErrSyncTimeout) {
		return nil
	}
	return err
}

func dispatched(ctx context.Context, s *rocketstore.Store) error {
	_, end := s.Bounds()
	return s.WaitDispatched(ctx, end)
}

// putter returns a function that puts a writer's next message. It waits for a disk that is too far behind.
func (r *rig) putter(ctx context.Context, s *rocketstore.Store, endless bool) func(writer int) error {
	if endless {
		ctx = context.WithoutCancel(ctx)
	}
	return func(writer int) error {
		res, err := s.Put(ctx, r.sources[writer].Next())
		if newMiB := res.PhysicalOffset>>20 != (res.PhysicalOffset+int64(res.Size))>>20; err == nil && newMiB {
			if unsynced, _ := (*assembly.Store)(s).Backlog(); unsynced > r.maxUnsynced {
				return s.Sync()
			}
		}
		return unlessSlow(err)
	}
}

func (r *rig) atFixedRate(ctx context.Context, p plan, put func(int) error) (Point, error) {
	gaps := r.Profile.Source(0)
	out, err := (&pacedLoad{
		Writers: r.Writers, Length: p.fixed, Grace: 2 * r.Limit, Put: put, Sleep: r.timer.Sleep,
		Gap: func() time.Duration { return gaps.Gap(p.rate) },
	}).Run(ctx)
	t := &out.Times
	return Point{Rate: p.rate, Puts: t.Count(), Unsent: out.Unsent, P50: t.At(0.5), P99: t.At(0.99), P999: t.At(0.999)}, err
}

// flatOut returns how many puts a second are acknowledged and dispatched.
func (r *rig) flatOut(ctx context.Context, s *rocketstore.Store, length time.Duration, put func(int) error) (float64, error) {
	var puts atomic.Int64
	var all sync.WaitGroup
	errs, start := make([]error, r.Writers), time.Now()
	for w := range errs {
		all.Go(func() {
			n := int64(0)
			for ; errs[w] == nil && ctx.Err() == nil; n++ {
				if n > 0 && time.Since(start) >= length {
					break
				}
				errs[w] = put(w)
			}
			puts.Add(n)
		})
	}
	all.Wait()
	err := cmp.Or(errs...)
	if err == nil {
		err = dispatched(ctx, s)
	}
	return float64(puts.Load()) / time.Since(start).Seconds(), err
}
