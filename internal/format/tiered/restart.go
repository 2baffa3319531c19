package tiered

import "fmt"

// hideEarlierQueue sets a floor above the uploads from before RocketMQ began the queue again at 0, and describes that. Only the
// commit log shows the restart, so they would otherwise be served once the new messages expire.
func (q *served) hideEarlierQueue() (string, error) {
	floors, name := q.storage.floors, q.uploads.name
	if f := floors.of(name); f.Restarted && f.Offset == q.uploads.floor.Load() && f.Offset >= q.uploads.end {
		q.restarted, q.ahead = true, false
		return "", nil
	}
	c := q.uploads.cursor()
	defer c.release()
	first, end := q.local.Bounds()
	from, to := q.uploads.Bounds()
	// If the first common message is the same, the queue has only lost its end, and its past counts.
	if first, end = max(first, from), min(end, to); first >= end || !q.differs(c, first) {
		return "", c.err
	}
	// RocketMQ goes on uploading once the new queue has passed the end of the old one.
	f := floor{Offset: search(first, end, func(at int64) bool { return !q.differs(c, at) }), Time: q.uploads.firstTime, Restarted: true}
	if f.Offset == end {
		f.Offset, q.restarted, q.ahead = to, true, false
	}
	if e := c.firstValid(f.Offset-1, f.Offset); e != nil {
		f.Time = max(f.Time, e.Record.StoreTimestamp)
	}
	if c.err != nil {
		return "", c.err
	}
	floors.raise(name, f, &q.uploads.floor)
	return fmt.Sprintf("the queue was begun again, and uses the same offsets for other messages; "+
		"the uploaded ones from offset %d to %d are no longer served", from, f.Offset-1), nil
}

// differs reports whether the commit log and the uploads have different messages at a queue offset. No checksum covers the
// store time, so it is not enough.
func (q *served) differs(c *cursor, at int64) bool {
	u, err := q.local.Peek(at)
	if err != nil || u.IsFiller() {
		return false
	}
	r, v, err := q.storage.store.Log.ReadCopy(u.PhysicalOffset)
	if err != nil { // reads report damage
		return false
	}
	defer v.Release()
	e := c.firstValid(at, at+1)
	if e == nil || r.QueueOffset != at {
		return false
	}
	otherContent := e.Record.BornTimestamp != r.BornTimestamp || e.Record.BodyCRC != r.BodyCRC
	return otherContent && e.Record.StoreTimestamp != r.StoreTimestamp
}
