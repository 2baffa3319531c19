package bench

import (
	"cmp"
	"fmt"
	"math"

	"github.com/dustin/go-humanize"

	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

const (
	// segmentsOfRoom is the free space that a log needs, in segments: those that it keeps, those that wait for deletion, and the next.
	segmentsOfRoom = 5
	// besideLog is about what a new store takes for its index, its reserve and the blocks ahead of its log.
	besideLog = 32 << 20
	// reserveFactor is the most that a growing log takes of the disk for each of its bytes, with some to spare.
	reserveFactor = 5
	// leastSegment is the smallest that the bench chooses by itself.
	leastSegment = 32 << 20
)

// room is the free space of the fullest folder.
type room struct {
	dir  string
	free int64
}

func roomOf(dirs []string) room {
	r := room{free: math.MaxInt64}
	for _, dir := range dirs {
		if free := newdir.FreeSpace(dir); free <= r.free {
			r = room{dir, free}
		}
	}
	return r
}

// segment returns the size of a default store's segment. If that does not fit, it returns a smaller one and the reason.
func (r room) segment() (size int64, why string) {
	size = derive.DefaultLogSize
	for size > leastSegment && segmentsOfRoom*size+besideLog > r.free {
		size /= 2
	}
	if size < derive.DefaultLogSize {
		why = fmt.Sprintf("segments have at most %s instead of a store's %s, because %s has only %s free",
			shortSize(size), shortSize(derive.DefaultLogSize), r.dir, humanize.IBytes(uint64(r.free)))
	}
	return size, why
}

// forLogs returns how many bytes the growing logs of cases may have together. It returns an error if the cases do not fit.
// It takes all folders to be on one disk.
func (r room) forLogs(cases []Case) (int64, error) {
	var need int64
	for _, c := range cases {
		switch {
		case c.setup.long: // one at a time
			need = max(need, cmp.Or(c.family.segments, segmentsOfRoom)*c.setup.segment+besideLog)
		default:
			need += c.family.segments*c.setup.segment + besideLog
		}
	}
	if need > r.free {
		return 0, fmt.Errorf("%s has %s free, but the bench needs %s there: free some space, or give fewer variants or a smaller --segment-size",
			r.dir, humanize.IBytes(uint64(r.free)), humanize.IBytes(uint64(need)))
	}
	return (r.free - need) / reserveFactor, nil
}
