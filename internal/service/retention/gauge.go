package retention

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// gauge knows how much disk the files beside the log take.
type gauge struct {
	others atomic.Int64 // bytes
	queues atomic.Int64 // Encoder.NewQueues when AwaitNewQueues last measured

	mu    sync.Mutex // held during a measurement
	state [3]int64   // bounds of the log and Unix time in steps of idleMeasure, at the last one
	rest  time.Time  // no measurement before then
}

const (
	// restFactor keeps the measurements of a large directory to a small share of one processor.
	restFactor = 20
	// idleMeasure is the time between two measurements while the log stands still.
	idleMeasure = 10 * time.Second
)

// measure walks the directory if MaxDisk is set. Unless the caller insists, it skips a walk that would come too soon.
func (r *Retainer) measure(insist bool) {
	if r.Rules().MaxDisk == 0 {
		return
	}
	g := &r.gauge
	g.mu.Lock()
	defer g.mu.Unlock()
	began := time.Now()
	start, end := r.files.Log.Bounds()
	state := [...]int64{start, end, began.UnixNano() / int64(idleMeasure)}
	if !insist {
		if began.Before(g.rest) {
			return
		}
		if state == g.state && !r.overBudget() {
			return
		}
	}
	g.others.Store(taken(r.files.FS, ".", 0))
	g.state, g.rest = state, time.Now().Add(restFactor*time.Since(began))
}

// AwaitNewQueues precedes a put under MaxDisk. Each time that new queues may take a thirty-second of the limit, it measures their files.
// A burst of small messages to new topics would otherwise pass the limit unseen.
func (r *Retainer) AwaitNewQueues() {
	made, each := r.engine.Writer.Encoder.NewQueues.Load(), r.files.Queues.SegmentSize()+2*mappedfile.PageSize
	if (made-r.gauge.queues.Load())*each < r.Rules().MaxDisk/32 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the disk may hang
	defer cancel()
	_ = r.engine.Dispatch.WaitAllowed(ctx, r.files.Log.Queue().Written())
	if r.gauge.queues.Swap(made) != made && !r.lacksRoom() {
		r.measure(true)
		r.ArmSizeWatch(r.store.Leads())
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

// logBudget returns the bytes that MaxDisk leaves for the log's segments. Two more must fit: the one that puts begin while the
// oldest is deleted, and the one that is made ahead.
func (r *Retainer) logBudget() int64 {
	limit := r.Rules().MaxDisk
	if limit == 0 {
		return math.MaxInt64
	}
	segment := r.files.Log.SegmentSize()
	blocks := (segment + mappedfile.PageSize - 1) / mappedfile.PageSize * mappedfile.PageSize
	return ((limit-r.gauge.others.Load())/blocks - 2) * segment
}

// overBudget reports whether MaxDisk calls for a deletion.
func (r *Retainer) overBudget() bool {
	return r.Rules().MaxDisk > 0 && r.files.Log.Queue().Written() > r.endWithin(r.logBudget())
}

func (r *Retainer) errMaxDisk() error {
	return fmt.Errorf("puts are refused, because %w of %d bytes, of which %d are outside the log: %w",
		change.ErrMaxDisk, r.Rules().MaxDisk, r.gauge.others.Load(), syscall.ENOSPC)
}
