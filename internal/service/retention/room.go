package retention

import (
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file says how long the log may be under the limits that refuse puts.
//
// # The account of jobs
//
// A job that fails or takes long writes a check point, and nothing may refuse that. So its put pays for one in advance. Each further
// attempt replaces the check point, and leaves only garbage. In a full store a retry copies no message, and keeps only a short text
// of its error. With a limit of 100:
//
//	the files                       at most 100, or puts fail
//	the same, and what jobs owe     at most 138, or puts fail
//	the puts of handlers            may add 15 to both, because their jobs become garbage
//	the files, while workers work   at most 138, or the workers wait for a pass; see write.SizeWatch.AwaitCeiling
//
// The rest up to 150 is for the kept file that a pass writes before it deletes. For example, a million jobs of 100 bytes take 210 MB
// and owe 1,100. So they need a limit of 950 MB, and the directory has 210 unless they fail.
//
// A group that begins on a backlog has not paid. Once its check points take the files to 105, it finishes those jobs before it
// reads on.

// jobCost is the bytes of a check point with a short error, with its unit, its key and its place in RocketMQ's timer log.
const jobCost = 1100

// These are percentages of a limit; see the table above.
const (
	ofJobs      = 38
	ofPressure  = 105 // from here on, passes free garbage at a higher price
	ofFollowUps = 115
	ofCeiling   = 138
)

// refuses reports whether a limit on size may refuse puts.
func (r *Retainer) refuses() bool { return r.Rules().MaxDisk > 0 || r.refusesAtMaxBytes() }

func (r *Retainer) refusesAtMaxBytes() bool {
	return r.Rules().MaxBytes > 0 && (r.Rules().RefuseWhenFull || len(*r.jobCosts.Load()) > 0)
}

// limit returns the lower of the limits that refuse puts.
func (r *Retainer) limit() int64 {
	if rules := r.Rules(); r.refusesAtMaxBytes() && (rules.MaxDisk == 0 || rules.MaxBytes < rules.MaxDisk) {
		return rules.MaxBytes
	}
	return r.Rules().MaxDisk
}

// lengthAt returns the length of the log at which the store takes a percentage of a limit that refuses puts. It may be negative.
func (r *Retainer) lengthAt(percent int64) int64 {
	length, segment := int64(unlimited), r.files.Log.SegmentSize()
	share := func(limit int64) int64 { return min(limit/100, unlimited/percent) * percent }
	if limit := r.Rules().MaxDisk; limit > 0 {
		length = share(limit) - r.others() - segment // the one that is made ahead
	}
	if r.refusesAtMaxBytes() {
		length = min(length, share(r.Rules().MaxBytes)-r.files.Kept.List().Bytes())
	}
	return length - segment // the last one takes all its blocks
}

// countJobs brings the account of jobs up to date.
func (r *Retainer) countJobs() {
	unrecorded, costs := int64(0), map[string]int64(nil)
	if r.Rules().MaxDisk > 0 || r.Rules().MaxBytes > 0 {
		unrecorded, costs = r.store.Jobs()
	}
	for topic := range costs {
		costs[topic] *= jobCost
	}
	r.jobCosts.Store(&costs)
	r.Size.Owed.Store(unrecorded*jobCost - r.limit()/100*ofJobs)
}

// length returns the bytes of the log.
func (r *Retainer) length() int64 {
	start, _ := r.files.Log.Bounds()
	return r.files.Log.Queue().Written() - start
}

// owing returns the bytes of the log's room that jobs will need.
func (r *Retainer) owing() int64 { return max(0, r.Size.Owed.Load()) }

// copiesPerByte returns how many live bytes a pass may copy for each dead one that it frees, while a limit wants room. Work that
// nothing refuses may have taken the log far past that limit. Then the price matters less than the bound.
func (r *Retainer) copiesPerByte() int64 {
	switch {
	case !r.refuses():
	case r.length() > r.lengthAt(ofCeiling)-2*r.files.Log.SegmentSize():
		return 32
	case r.length()+r.owing() > r.lengthAt(ofPressure):
		return 8
	}
	return 3
}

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
	if !r.refusesAtMaxBytes() {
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
	if !r.refuses() {
		return 0
	}
	length := r.length() + r.owing() // before Wanted, which a write leaves before it is appended
	return length + r.Size.Wanted.Load() - r.mark()
}

// overBudget reports whether a limit that refuses puts calls for a deletion.
func (r *Retainer) overBudget() bool { return r.overMark() > 0 }

// passesStop reports whether the log is too long for the next put, or for those that wait.
func (r *Retainer) passesStop() bool {
	length := r.length() + r.owing()
	return r.refuses() && length+r.Size.Wanted.Load() > r.room()-r.slack()
}

// largestWrite returns the bytes of the largest write that would outlast the next cleaning. One message always may be tried.
func (r *Retainer) largestWrite() int64 {
	segment := r.files.Log.SegmentSize()
	return max(r.mark()-segment, segment+segment/2+4*r.queueCost())
}

// errLimit returns the error for a put at the limit.
func (r *Retainer) errLimit() error {
	forJobs := ""
	if owing := r.owing(); owing > 0 {
		forJobs = fmt.Sprintf("; %d bytes are set aside for the retries of jobs", owing)
	}
	if r.bytesRoom() < r.diskRoom() {
		return fmt.Errorf("puts are refused, because %w, Retention.MaxBytes of %d bytes%s", change.ErrLimit, r.Rules().MaxBytes, forJobs)
	}
	return fmt.Errorf("puts are refused, because %w, Retention.MaxDisk of %d bytes, of which %d are in kept files and outside the log%s",
		change.ErrLimit, r.Rules().MaxDisk, r.others(), forJobs)
}
