package bench

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Case is one measurement with one value for each of its parameters, in one folder.
type Case struct {
	Name   string
	Dir    string
	Values Variant
	Option string // that the case measures

	family *family
	setup  setup
}

// Group returns the first part of the case's name.
func (c *Case) Group() string { return strings.SplitN(c.Name, "/", 2)[0] }

// Open sets up a case in an empty directory. The error matches [errors.ErrUnsupported] if the case cannot run there.
func (c *Case) Open(ctx context.Context, dir string) (*Run, error) {
	s := c.setup
	s.dir, s.traffic = dir, s.ownTraffic()
	r, err := c.family.open(ctx, &s)
	if err != nil {
		return nil, err
	}
	r.disk = counted(dir)
	return r, nil
}

// Run is a case that was set up in a directory.
type Run struct {
	Ops     int64 // operations in one step; default 1
	Bytes   int64 // of one operation; 0 if a byte rate makes no sense
	Writers int   // goroutines that run steps; default 1
	// Step runs the operations of one step. The writers are numbered from 0.
	Step func(writer int) error
	// Finish waits for work that the steps started; its time is measured too. It may be nil.
	Finish func() error
	// Settle syncs what the steps left in the page cache. Its bytes and its processor time count, but not its time. It may be nil.
	Settle func() error
	// Syncs returns the number of syncs so far. It is nil if they are not counted.
	Syncs func() int64
	// Close releases all resources. The files stay.
	Close func() error

	disk    string // for system.Read
	remark  string
	writers []writerTimes
	// stream, if set, runs the steps instead of Step, several at once. It passes the time of each to done.
	stream func(more func() bool, done func(time.Duration)) error
}

// refusal says why a case cannot run on this platform or file system, or with these values.
type refusal string

func (r refusal) Error() string { return string(r) }

func (refusal) Unwrap() error { return errors.ErrUnsupported }

// setup holds the values of a case as its code takes them. Those that the case lacks are 0.
type setup struct {
	dir                                       string
	fsys                                      mappedfile.FS // set by onFiles
	body, writers, queues, keys, pages, depth int
	segment                                   int64
	sync                                      rocketstore.SyncPolicy
	write                                     mappedfile.WriteMode
	sparse                                    bool
	traffic                                   *workload.Profile // nil until Open, unless the user has given one
	quick, long                               bool
}

type opener func(context.Context, *setup) (*Run, error)

func newSetup(v Variant, o *Options) setup {
	number := func(name string) int { return int(v.number(name)) }
	s := setup{
		body: number("body"), writers: max(number("writers"), 1), queues: number("queues"), keys: number("keys"),
		pages: number("pages"), depth: number("iodepth"), segment: v.number("segment-size"),
		write: mappedfile.Pwrite, sparse: v["prealloc"] == "off", quick: o.Quick, long: o.long,
	}
	if v["sync"] == "interval" {
		s.sync, s.write = rocketstore.SyncInterval, mappedfile.Mapped
	}
	modes := map[any]mappedfile.WriteMode{"mapped": mappedfile.Mapped, "pwrite": mappedfile.Pwrite, "staged": mappedfile.Staged}
	if mode, ok := modes[v["write"]]; ok {
		s.write = mode
	}
	if v["body"] == fromWorkload {
		s.traffic = o.Workload
	}
	return s
}

// ownTraffic returns the case's traffic as a copy that it may change.
func (s *setup) ownTraffic() *workload.Profile {
	if s.traffic != nil {
		p := new(*s.traffic)
		p.Topics = slices.Clone(p.Topics)
		return p
	}
	p := workload.Default()
	t := &p.Topics[0]
	t.Bodies[0].Bytes, t.Queues, t.Keys = s.body, s.queues, float64(s.keys)
	return p
}

// keptSegments is how many segments a case keeps when it deletes old ones.
const keptSegments = 2

// options returns those of a default store, except for the case's values. A slow sync is a figure here, and no failure.
// The index is smaller: a new one of full size reserves its pages one by one for seconds, which a store in use has left behind.
func (s *setup) options() *rocketstore.Options {
	o := &rocketstore.Options{Sync: s.sync, Write: s.write, SegmentSize: s.segment, Sparse: s.sparse, SyncTimeout: time.Hour}
	o.IndexSlots, o.IndexEntries = 1<<18, 4<<20
	if s.long {
		o.Retention.MaxBytes = keptSegments * s.segment
	}
	return o
}

// setUpTime limits how long a case writes its data, under [Options].Quick. A slow disk gets less data.
const setUpTime = 250 * time.Millisecond

// timer returns a function that reports whether a case may write more data.
func (s *setup) timer() func() bool {
	start := time.Now()
	return func() bool { return !s.quick || time.Since(start) < setUpTime }
}

// onFiles opens the file layer for a case, and closes it with the run.
func onFiles(open opener) opener {
	return func(ctx context.Context, s *setup) (*Run, error) {
		fsys, err := mappedfile.OpenDir(s.dir, nil)
		if err != nil {
			return nil, err
		}
		s.fsys = fsys
		r, err := open(ctx, s)
		if err != nil {
			return nil, errors.Join(err, fsys.(io.Closer).Close())
		}
		closeRun := r.Close
		r.Close = func() error { return errors.Join(closeRun(), fsys.(io.Closer).Close()) }
		return r, nil
	}
}
