package pops

// Rewind sets a group's offset back.
type Rewind struct {
	Offset int64
	// End is the queue offset after the last message that may be a lost job.
	End int64
	// Settled lists the later messages that intact records account for, ascending. They need not come again.
	Settled []int64
}

// Lowers reports whether the rewind moves a group whose offset is saved. A group that is not past Offset stays where it is.
func (r Rewind) Lowers(saved int64) bool { return r.Offset < saved }

// Marks returns the marks that carry out the rewind for a group whose offset is saved. isOpen reports the group's open jobs.
//
// The marks in done keep the settled messages from coming again. Store them first, so that a crash repeats no settled job.
// The marks in last make retention keep the messages that may be lost jobs. If the rewind lowers the offset, they say that too.
func (r Rewind) Marks(q QueueKey, saved int64, isOpen func(at int64) bool) (done, last []Mark) {
	for _, at := range r.Settled {
		if at < saved && !isOpen(at) {
			done = append(done, Mark{Kind: MarkDone, Queue: q, Offset: at})
		}
	}
	last = []Mark{{Kind: MarkPending, Queue: q, Offset: r.End}}
	if r.Lowers(saved) {
		last = append(last, Mark{Kind: MarkPassed, Queue: q, Offset: r.Offset})
	}
	return done, last
}
