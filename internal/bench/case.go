package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options select the cases. The zero value means the defaults.
type Options struct {
	// SegmentSize is the length in bytes of the files that are written. Default 64 MiB.
	SegmentSize int64
	// Pages are the numbers of pages of 4096 bytes that the cases of ranged syncs write at a time. Default 1, 4, 16, 64,
	// 256.
	Pages []int
	// Depths are the numbers of requests that the cases "device/how=aio" keep in flight. Default 32.
	Depths []int
	// Quick leaves out the cases that measure this library rather than the disk, and limits the time to set up the others.
	Quick bool
	// Wide adds more body sizes and writers. It overrides Quick.
	Wide bool
	// Workload adds cases with that traffic, and the tuning uses it. Default: built-in traffic.
	Workload *workload.Profile

	long bool // the cases delete their old segments, so that a long run does not fill the disk
}

// keptSegments is how many segments a case keeps when it deletes old ones.
const keptSegments = 8

func (o *Options) withDefaults() Options {
	c := *o
	c.SegmentSize = cmp.Or(c.SegmentSize, 64<<20)
	if len(c.Pages) == 0 {
		c.Pages = []int{1, 4, 16, 64, 256}
	}
	if len(c.Depths) == 0 {
		c.Depths = []int{32}
	}
	c.Pages, c.Depths = distinct(c.Pages), distinct(c.Depths)
	c.Quick = c.Quick && !c.Wide
	return c
}

// distinct drops repeated numbers, which would give two cases one name.
func distinct(numbers []int) (kept []int) {
	for _, n := range numbers {
		if !slices.Contains(kept, n) {
			kept = append(kept, n)
		}
	}
	return kept
}

// setUpTime limits how long a case writes its data, under [Options].Quick. A slow disk gets less data.
const setUpTime = 250 * time.Millisecond

// setUpTimer returns a function that reports whether a case may write more data.
func (o *Options) setUpTimer() func() bool {
	start := time.Now()
	return func() bool { return !o.Quick || time.Since(start) < setUpTime }
}

// Case is one measurement.
type Case struct {
	Name    string
	Ops     int64 // operations in one step, at least 1
	Bytes   int64 // bytes in one operation; 0 if a byte rate makes no sense
	Writers int   // goroutines that run steps, at least 1
	open    func(ctx context.Context, dir string) (*Run, error)
}

// Run is a case that was set up in a directory.
type Run struct {
	// Step runs the operations of one step. The writers are numbered from 0.
	Step func(writer int) error
	// Finish waits for work that the steps started; its time is measured too. It may be nil.
	Finish func() error
	// Syncs returns the number of syncs so far. It is nil if they are not counted.
	Syncs func() int64
	// Close releases all resources. The files stay.
	Close func() error

	bytes  int64 // in one operation, if only the set-up can tell
	remark string
	// stream, if set, runs the steps instead of Step, several at once. It passes the time of each to done.
	stream func(more func() bool, done func(time.Duration)) error
}

// refusal says why a case cannot run on this platform or file system.
type refusal string

func (r refusal) Error() string { return string(r) }

func (refusal) Unwrap() error { return errors.ErrUnsupported }

// Open sets up a case in an empty directory. The error matches [errors.ErrUnsupported] if the case cannot run there.
func (c *Case) Open(ctx context.Context, dir string) (*Run, error) {
	r, err := c.open(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Name, err)
	}
	return r, nil
}

// folder is the directory of a case that uses the file layer without a store.
type folder struct {
	path string
	fsys mappedfile.FS
}

// onFiles opens the file layer for a case, and closes it with the run.
func onFiles(open func(context.Context, folder) (*Run, error)) func(context.Context, string) (*Run, error) {
	return func(ctx context.Context, dir string) (*Run, error) {
		fsys, err := mappedfile.OpenDir(dir, nil)
		if err != nil {
			return nil, err
		}
		r, err := open(ctx, folder{dir, fsys})
		if err != nil {
			return nil, errors.Join(err, fsys.(io.Closer).Close())
		}
		closeRun := r.Close
		r.Close = func() error { return errors.Join(closeRun(), fsys.(io.Closer).Close()) }
		return r, nil
	}
}

// Group returns the first part of the case's name.
func (c *Case) Group() string { return strings.SplitN(c.Name, "/", 2)[0] }
