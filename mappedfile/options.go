package mappedfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"
)

// Options configure a [Queue]. SegmentSize is required. In the other fields, zero means the default.
type Options struct {
	// SegmentSize is the length in bytes of every file of the directory.
	SegmentSize int64
	// ReadOnly maps for reading, creates nothing and changes nothing.
	ReadOnly bool
	// Reserve selects how disk blocks are reserved before they are written. Default [ReserveStep].
	Reserve Reserve
	// Step is the smallest reservation of [ReserveStep] in bytes, rounded up to whole pages. Default 64 KiB.
	Step int64
	// Ahead creates the next segment in the background, so that appends do not wait for it.
	Ahead bool
	// Populate is the number of bytes past the end that are faulted in ahead of time. Unless Reserve is
	// [ReserveStep], they are zeroed first. It requires Ahead. Default 0: none.
	Populate int64
	// ZeroAhead is the number of bytes past the end that are zeroed ahead of time, a quarter at once. Syncing data over
	// flushed zeros changes no metadata. While the syncs are long, no zeros are written. It requires Ahead and a Reserve other
	// than [ReserveStep]. Default 0: none.
	ZeroAhead int64
	// Mode selects how bytes are written. Default [Mapped].
	Mode WriteMode
	// HeadLast is the number of leading bytes of each Append that are written last in [Mapped] mode. A killed process then
	// leaves a zero header instead of a valid header with missing data. Default 0: any order.
	HeadLast int
	// Piece returns the length of the first piece of b, such as a record. An Append writes its pieces in order, and HeadLast
	// applies to each. Default: an Append is one piece.
	Piece func(b []byte) int
	// StageEvery is the interval between background commits in [Staged] mode. Default 200 ms. Java:
	// commitIntervalCommitLog.
	StageEvery time.Duration
	// StageSize is the size in bytes of each of the two buffers of [Staged]. Default 4 MiB, at most SegmentSize.
	StageSize int
	// Committed is called when [Staged] bytes become readable, after [Queue.Commit] or a full buffer. It must not block or
	// call the queue.
	Committed func()
	// Budget limits the mapped segments of all queues that share it. Default nil: no limit.
	Budget *Budget
	// Many tunes the queue to be one of thousands. Nearly empty segments are mapped without read-ahead, and a rare write
	// or Peek does not map its segment while the Budget is used up.
	Many bool
	// Logger receives failures that cannot be returned to a caller. Default: discard.
	Logger *slog.Logger
}

// Reserve selects how a segment's blocks are reserved. Reserving turns a full disk into an error instead of a signal.
type Reserve int

// The reservation modes.
const (
	// ReserveStep creates a sparse file and allocates blocks just before they are written. It starts with Step bytes and
	// doubles the total, by at most 1 MiB at a time.
	ReserveStep Reserve = iota
	// ReserveWhole allocates the whole segment at creation.
	ReserveWhole
	// ReserveZero zeroes the whole segment at creation, so that later syncs change no metadata.
	ReserveZero
	// ReserveGrowing reserves as many bytes past the end as the queue holds, starting with up to 1 MiB. From half a segment on it is
	// ReserveWhole, and only then does Ahead create the next segment. Until then, a queue without Ahead reserves in steps.
	ReserveGrowing
)

// WriteMode selects how appended bytes reach the file. Reads always use a mapping.
type WriteMode int

// The write modes.
const (
	// Mapped copies into the mapping; Sync is a ranged msync.
	Mapped WriteMode = iota
	// Pwrite writes with File.WriteAt; Sync is File.Sync.
	Pwrite
	// Staged collects bytes on the heap until [Queue.Commit] writes them with File.WriteAt; readers see committed bytes only.
	Staged
)

const (
	defaultStep       = 64 << 10
	defaultStageEvery = 200 * time.Millisecond
	defaultStageSize  = 4 << 20
)

// withDefaults returns a validated copy with the defaults filled in.
func (o *Options) withDefaults() (Options, error) {
	r := *cmp.Or(o, new(Options))
	var errs []error
	if r.SegmentSize <= 0 {
		errs = append(errs, fmt.Errorf("segment size %d, must be positive", r.SegmentSize))
	}
	if r.Reserve < ReserveStep || r.Reserve > ReserveGrowing {
		errs = append(errs, fmt.Errorf("unknown reservation mode %d", r.Reserve))
	}
	if r.Mode < Mapped || r.Mode > Staged {
		errs = append(errs, fmt.Errorf("unknown write mode %d", r.Mode))
	}
	if min(r.Step, r.Populate, r.ZeroAhead, int64(r.HeadLast), int64(r.StageEvery), int64(r.StageSize)) < 0 {
		errs = append(errs, errors.New("negative Step, Populate, ZeroAhead, HeadLast, StageEvery or StageSize"))
	}
	if len(errs) > 0 {
		return r, fmt.Errorf("mappedfile options: %w", errors.Join(errs...))
	}
	if r.Step == 0 {
		r.Step = defaultStep
		if r.Reserve == ReserveGrowing {
			r.Step = min(r.Step, r.leastLead())
		}
	}
	r.Step = min((r.Step+PageSize-1)/PageSize*PageSize, 1<<40)
	r.StageEvery = cmp.Or(r.StageEvery, defaultStageEvery)
	r.StageSize = cmp.Or(r.StageSize, defaultStageSize)
	r.StageSize = int(min(int64(r.StageSize), r.SegmentSize))
	r.Logger = cmp.Or(r.Logger, slog.New(slog.DiscardHandler))
	return r, nil
}

// Permissions of new files and directories.
const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)
