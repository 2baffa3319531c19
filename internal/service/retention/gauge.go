package retention

import (
	"context"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// gauge keeps a running total of the disk that the files beside the log take. Writes charge the queues that they begin, and a sweep
// takes off those that it removes. A walk of the directory corrects the total now and then, but never inside a put.
type gauge struct {
	others  atomic.Int64 // bytes, without the charges from charged on
	charged atomic.Int64 // the part of SizeWatch.Charged that the last walk has seen as files

	mu    sync.Mutex // held during a walk
	state [3]int64   // bounds of the log and Unix time in steps of idleMeasure, at the last one
	rest  time.Time  // no walk before then
}

const (
	// restFactor keeps work that repeats, such as the walks of a large directory, to a small share of one processor.
	restFactor = 20
	// idleMeasure is the time between two walks while the log stands still.
	idleMeasure = 10 * time.Second
	// firstQueueBlocks is how many bytes of its file a queue takes at first.
	firstQueueBlocks = 16 << 10
)

// others returns the bytes of all files but the segments.
func (r *Retainer) others() int64 {
	bytes := r.gauge.others.Load() + r.unmeasured()
	for _, f := range r.files.Kept.List().Files {
		bytes += (f.Size() + mappedfile.PageSize - 1) / mappedfile.PageSize * mappedfile.PageSize
	}
	return bytes
}

// unmeasured returns the part of others that is only an estimate.
func (r *Retainer) unmeasured() int64 { return r.Size.Charged.Load() - r.gauge.charged.Load() }

// queueCost estimates the disk that a short queue takes, with its folder and that of its topic.
func (r *Retainer) queueCost() int64 {
	const page = mappedfile.PageSize
	return (min(r.files.Queues.SegmentSize(), firstQueueBlocks)+page-1)/page*page + 2*page
}

// measure walks the directory if MaxDisk is set. Unless the caller insists, it skips a walk that would come too soon.
func (r *Retainer) measure(insist bool) {
	if r.Rules().MaxDisk == 0 {
		return
	}
	g := &r.gauge
	g.mu.Lock()
	defer g.mu.Unlock()
	began, charged := time.Now(), r.Size.Charged.Load()
	start, end := r.files.Log.Bounds()
	state := [...]int64{start, end, began.UnixNano() / int64(idleMeasure)}
	unchanged := state == g.state && charged == g.charged.Load() && !r.overBudget()
	mayRest := began.Before(g.rest) || unchanged
	if mayRest && !insist {
		return
	}
	if r.engine.Dispatch != nil && r.engine.Dispatch.Offset.Load() < end { // the files of the newest queues may not exist yet
		charged = g.charged.Load()
	}
	g.others.Store(taken(r.files.FS, ".", 0))
	g.charged.Store(charged)
	g.state, g.rest = state, time.Now().Add(restFactor*time.Since(began))
}

// confirmCharges replaces a large estimate by a walk, before messages are deleted or refused for it.
func (r *Retainer) confirmCharges(ctx context.Context) {
	if r.Rules().MaxDisk == 0 || r.unmeasured() < r.slack() {
		return
	}
	charged := r.Size.Charged.Load()
	ctx, cancel := context.WithTimeout(ctx, longestTidying) // the disk may hang
	defer cancel()
	err := r.engine.Dispatch.WaitAllowed(ctx, r.files.Log.Queue().Written())
	r.measure(true)
	if err == nil && charged > r.gauge.charged.Load() {
		r.gauge.charged.Store(charged)
	}
}

// taken returns the disk space of a folder without the log. What cannot be read counts as empty, since files come and go.
func taken(fsys mappedfile.FS, dir string, depth int) (bytes int64) {
	const deepest = 8 // links may form a circle
	entries, _ := fsys.ReadDir(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if name == layout.CommitLog {
			continue
		}
		bytes += fileinfo.EntryBlocks(e)
		if e.Type()&(fs.ModeDir|fs.ModeSymlink) != 0 && depth < deepest {
			bytes += taken(fsys, name, depth+1)
		}
	}
	return bytes
}
