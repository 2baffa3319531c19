package consumequeue

import "github.com/rocketstore/rocketstore/mappedfile"

// Repair does at once what the next append would do, and returns the changes.
func (q *Queue) Repair() ([]mappedfile.Notice, error) { return q.repair() }

// Have returns the unit that is in the queue.
func (e *MismatchError) Have() Unit { return e.have }
