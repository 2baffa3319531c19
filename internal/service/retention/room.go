package retention

import (
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file says how long the log may be under the limits that refuse puts.

// step returns the bytes of the log that one pass has time to delete, between the mark and the stop of puts. Each pass costs a look
// at all that is pending, so small segments go several at a time.
func (r *Retainer) step() int64 {
	segment := r.files.Log.SegmentSize()
	limit := r.Rules().MaxDisk
	if limit == 0 {
		limit = r.Rules().MaxBytes
	}
	return max(1, limit/64/segment) * segment
}

// room returns the greatest length of the log in bytes, or 0 if the other files leave no room for it.
func (r *Retainer) room() int64 { return min(r.diskRoom(), r.bytesRoom()) }

// diskRoom is room for MaxDisk. The log needs a second segment before its first one can go, so it gets two if one fits.
// One new queue always has room, so that a put gets the same answer whether or not it begins one.
func (r *Retainer) diskRoom() int64 {
	limit, segment := r.Rules().MaxDisk, r.files.Log.SegmentSize()
	if limit == 0 {
		return unlimited
	}
	blocks := (segment + mappedfile.PageSize - 1) / mappedfile.PageSize * mappedfile.PageSize
	segments := (limit-r.others()-r.queueCost())/blocks - 1 // the one that is made ahead
	if segments < 1 {
		return 0
	}
	return min(max(2, segments)*segment, unlimited)
}

// bytesRoom is room for MaxBytes.
func (r *Retainer) bytesRoom() int64 {
	if !r.Rules().refusesAtMaxBytes() {
		return unlimited
	}
	segment := r.files.Log.SegmentSize()
	segments := max(2, r.Rules().MaxBytes/segment) - r.files.Kept.List().Bytes()/segment
	return min(max(0, segments)*segment, unlimited)
}

// unlimited is a length that no log reaches, and to which an offset can still be added.
const unlimited = math.MaxInt64 / 4

// slack returns the bytes before the end of the room at which puts stop. All puts up to that size get the same answer.
func (r *Retainer) slack() int64 { return r.files.Log.SegmentSize() / 2 }

// mark returns the length of the log above which its oldest segment is due.
func (r *Retainer) mark() int64 { return r.room() - r.slack() - r.step() }

// overMark returns by how much the log is longer than the mark, with the writes that wait for room.
func (r *Retainer) overMark() int64 {
	if !r.Rules().refuses() {
		return 0
	}
	start, _ := r.files.Log.Bounds()
	length := r.files.Log.Queue().Written() - start // before Wanted, which a write leaves before it is appended
	return length + r.Size.Wanted.Load() - r.mark()
}

// overBudget reports whether a limit that refuses puts calls for a deletion.
func (r *Retainer) overBudget() bool { return r.overMark() > 0 }

// passesStop reports whether the log is too long for the next put, or for those that wait.
func (r *Retainer) passesStop() bool {
	start, _ := r.files.Log.Bounds()
	length := r.files.Log.Queue().Written() - start
	return r.Rules().refuses() && length+r.Size.Wanted.Load() > r.room()-r.slack()
}

// largestWrite returns the bytes of the largest write that would outlast the next cleaning. One message always may be tried.
func (r *Retainer) largestWrite() int64 {
	segment := r.files.Log.SegmentSize()
	return max(r.mark()-segment, segment+segment/2+4*r.queueCost())
}

// errLimit returns the error for a put at the limit.
func (r *Retainer) errLimit() error {
	if r.bytesRoom() < r.diskRoom() {
		return fmt.Errorf("puts are refused, because %w, Retention.MaxBytes of %d bytes", change.ErrLimit, r.Rules().MaxBytes)
	}
	return fmt.Errorf("puts are refused, because %w, Retention.MaxDisk of %d bytes, of which %d are outside the log",
		change.ErrLimit, r.Rules().MaxDisk, r.others())
}
