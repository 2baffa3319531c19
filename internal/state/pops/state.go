package pops

import (
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
)

// State is what the log and the offsets say about the jobs of all groups.
type State struct {
	Queues map[GroupQueueKey]*GroupQueue
	// Unclean holds the groups that may have unrecorded jobs.
	Unclean map[Key]bool
	// HeldSince holds the time from which a work queue of an unclean group has handed out jobs, in ms.
	HeldSince map[Key]int64
	// Worked holds the groups whose marks show that they have been open.
	Worked map[Key]bool
	// Newest is the last check point that was stored, or nil.
	Newest *Point
	// Lost lists the losses that have not had their remedy. A Reader finds only those that it meets.
	Lost []Loss
	// Restored holds the marks of the kind MarkRestored.
	Restored []Mark
	// Unreadable lists all records that could not be used, and the file of ordered pops if it is damaged.
	Unreadable []error
	// Void lists the queue offsets of the records of marks that the deletion of their topic has ended, in order.
	Void []int64

	src     Source
	ranges  []Range // of the revive queues
	newSkip int64   // the skip whose gaps are in Lost, or 0
}

// GroupQueue is one queue as one group reads it. All offsets are queue offsets.
type GroupQueue struct {
	GroupQueueKey
	Resets
	Saved         int64          // the group's offset, or -1
	Next          int64          // where the group goes on; it is below Saved in a queue that has become shorter
	Jobs          map[int64]*Job // some may be at or after Next
	Done          map[int64]bool // the finished jobs from Next on
	Cancelled     OffsetSet      // those of Done that the group has never read
	Limit         int64          // a dead process may have worked on the messages before it
	PendingBefore int64          // retention keeps the unread messages before it; see MarkPending
	Floor         int64          // the messages before it are removed; set by Fill
	LastPop       int64          // ms: the latest time of a check point or an acknowledgement
	Popped        int64          // kvStore shows that the group has received the messages before it, although its offset is lower; or 0
	Rewound       bool           // the offset was set back while the group was closed

	entries []entry // its check points and acknowledgements
	filled  bool    // Jobs has those of the check points too
}

// OffsetSet is a set of queue offsets. The zero value is empty.
type OffsetSet map[int64]bool

// Add adds a queue offset.
func (s *OffsetSet) Add(at int64) {
	if *s == nil {
		*s = OffsetSet{}
	}
	(*s)[at] = true
}

// Job is a message that was handed out and is not finished.
type Job struct {
	Offset          int64
	Physical        int64 // -1 if the queue has no unit for it
	Since, Deadline int64 // ms
	Points          []*Point
	AttemptID       string
	LastError       string // of its last failure, unless only its record has that
	Size, Tries     int32

	Marked    bool // a mark or an ordered pop holds it, and no check point
	Recorded  bool // its deadline is known; otherwise a process has died during its last attempt
	Failed    bool // its worker has asked for a retry; but see InLine
	Postponed bool // it is Failed, but has used no attempt with this record
	Keyed     bool // it has a check point, and younger messages of its order key wait for it
	Held      bool // a worker had it in a process that has not closed its work queue; see reason.go
	Adopted   bool // only revive.OrderFile knows its last attempt
	Stored    bool // only kvStore holds it
	Removed   bool // its message is trimmed, or deleted with its topic
	Gone      bool // the log does not have its message
}

// InLine reports whether no worker has had the job's record, because it waits behind its key.
func (j *Job) InLine() bool { return j.Tries == 0 && j.Failed && !j.Postponed }

// Attempts returns how often a group has received the job that has a record, also with its earlier copies.
func (j *Job) Attempts(r *commitlog.Record, group string) int {
	if QueueKeyOf(string(r.Topic), group, r.QueueID).From == FromTopic {
		return int(j.Tries)
	}
	return int(max(0, r.ReconsumeTimes)) + int(j.Tries)
}

// IsUnread reports whether a job counts as an unread message, although the group's offset may have passed it.
func (gq *GroupQueue) IsUnread(j *Job) bool { return j.InLine() && !gq.HasRetries() }

// Open yields the jobs that will come again, in no order.
func (s *State) Open() iter.Seq2[*GroupQueue, *Job] {
	return func(yield func(*GroupQueue, *Job) bool) {
		for _, gq := range s.Queues {
			for _, j := range gq.Jobs {
				if !j.Removed && !j.Gone && !yield(gq, j) {
					return
				}
			}
		}
	}
}

// At returns what is known about a stored message for one group: its job, or whether it is finished ahead of the group's offset.
func (s *State) At(topic, group string, id int32, at int64) (j *Job, done bool) {
	if gq := s.Queues[QueueKeyOf(topic, group, id)]; gq != nil {
		return gq.Jobs[at], gq.IsDone(at)
	}
	return nil, false
}

// Where says how the records about jobs are found in a directory.
type Where int

// InQueues is fast. InLog reads the whole log, so that damaged queues hide nothing. WithLosses is InQueues that finds all of State.Lost.
const (
	InQueues Where = iota
	InLog
	WithLosses
)
