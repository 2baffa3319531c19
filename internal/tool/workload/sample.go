package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"sort"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	windowBits  = 5
	windows     = 1 << windowBits // places at which a long log is read
	windowBytes = 8 << 20
	phaseTime   = 10 * time.Second // for the log, and again for the groups
)

// sampler is one run of [Sample].
type sampler struct {
	dir      *read.Dir
	segments []derive.Segment
	window   int64 // bytes read at each place
	counts
	covered float64 // share of the log that was read
	damage  int
	unread  error // the first read error
	remarks []string
}

// Sample describes the traffic of a store, and changes nothing in it. It reads about 256 MiB, spread evenly over the log,
// and stops after about 20 s. Topics and groups get numbers instead of their names. The notes say what was left out.
func Sample(ctx context.Context, d *read.Dir) (p *Profile, notes []string, err error) {
	return sample(ctx, d, windowBytes)
}

func sample(ctx context.Context, d *read.Dir, window int64) (_ *Profile, notes []string, err error) {
	s := &sampler{dir: d, window: window, topics: map[string]*topicCount{}}
	if s.segments, _, err = d.Segments(finding.Ignore); err != nil {
		return nil, nil, err
	}
	s.readLog(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case s.messages == 0 && s.unread != nil:
		return nil, nil, fmt.Errorf("no message could be read: %w", s.unread)
	case s.messages == 0:
		return nil, nil, errors.New("the commit log has no intact messages to take a workload from: name a store that has had traffic")
	}
	s.notef("sampled %d messages, %s %% of the log", s.messages, decimal(rounded(100*s.covered)))
	if s.damage > 0 {
		s.notef(`skipped damaged or unreadable parts of the log; "storectl check" lists them`)
	}
	s.listQueues()
	p := s.profile()
	p.Groups = s.groups(ctx)
	return p, s.remarks, ctx.Err()
}

func (s *sampler) notef(format string, args ...any) {
	s.remarks = append(s.remarks, fmt.Sprintf(format, args...))
}

// readLog counts all records of a short log, and those that start in the windows of a long one.
func (s *sampler) readLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, phaseTime)
	defer cancel()
	used, total := s.usedSegments(ctx), int64(0)
	for _, seg := range used {
		total += seg.Length
	}
	if total <= windows*s.window {
		s.readRange(ctx, read.LogRange{})
		s.covered = 1
	} else {
		for i := 0; i < windows && ctx.Err() == nil; i++ {
			// In this order the windows are spread evenly even if time runs out.
			place := int64(bits.Reverse8(uint8(i)) >> (8 - windowBits))
			s.readWindow(ctx, used, (total-s.window)/(windows-1)*place)
			s.covered += float64(s.window) / float64(total)
		}
	}
	if ctx.Err() != nil {
		s.notef("stopped reading the log after %v, so the sample is smaller than stated and the rate is rough", phaseTime)
	}
}

// usedSegments returns the segments up to the last record. The last one is shortened to about its used part.
func (s *sampler) usedSegments(ctx context.Context) []derive.Segment {
	used := slices.Clone(s.segments)
	for ; len(used) > 0 && ctx.Err() == nil; used = used[:len(used)-1] {
		last, step := &used[len(used)-1], s.window/8
		steps := sort.Search(int((last.Length+step-1)/step), func(i int) bool {
			return ctx.Err() == nil && s.findRecord(last.File, last.Start, int64(i)*step) < 0
		})
		if steps > 0 {
			last.Length = min(last.Length, int64(steps)*step)
			break
		}
	}
	return used
}

// findRecord returns the physical offset of the first record near or after a position in a segment, or -1.
func (s *sampler) findRecord(file string, start, pos int64) int64 {
	f, err := s.dir.FS.Open(file)
	if err != nil {
		s.fail(err)
		return -1
	}
	defer func() { _ = f.Close() }() // opened for reading only
	info, err := f.Stat()
	r, seekable := f.(io.ReaderAt)
	if err != nil || !seekable {
		return start + pos // the walk then searches from the start of the segment
	}
	scan := commitlog.NewScanner(file, start, r, min(info.Size(), pos+3*maxBody))
	scan.SeekTo(start + pos)
	for !scan.Next() {
		if scan.Ending() == commitlog.EndBlank || scan.Ending() == commitlog.EndOfSegment || !scan.Resume() {
			return -1
		}
	}
	return scan.Offset()
}

// readWindow reads the window at a position, which counts only the bytes of the given segments.
func (s *sampler) readWindow(ctx context.Context, used []derive.Segment, pos int64) {
	for _, seg := range used {
		if pos < seg.Length {
			from, to := s.findRecord(seg.File, seg.Start, pos), seg.Start+pos+s.window
			if from < 0 {
				from = seg.End()
			}
			if from < to {
				s.readRange(ctx, read.LogRange{From: from, To: to})
			}
			return
		}
		pos -= seg.Length
	}
}

func (s *sampler) readRange(ctx context.Context, limits read.LogRange) {
	var times arrivals
	report := func(f finding.Finding) {
		if f.Severity == finding.Error {
			s.damage++
		}
	}
	for r, err := range s.dir.Log(ctx, limits, report) {
		if ctx.Err() != nil {
			s.unread = cmp.Or(s.unread, ctx.Err())
			break
		}
		if err != nil {
			s.fail(err)
		} else if r.Damaged == "" && !names.Added(string(r.Topic)) {
			s.add(&r.Record)
			times.add(r.StoreTimestamp)
		}
	}
	if times.messages > 0 {
		s.arrivals = append(s.arrivals, times)
	}
}

func (s *sampler) fail(err error) {
	s.damage++
	s.unread = cmp.Or(s.unread, err)
}
