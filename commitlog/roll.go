package commitlog

// LeaveFirstSegment ends the log's very first segment with a blank. It does nothing if the log is already past that
// segment.
//
// The store calls it before it writes a message after missing queue offsets. When RocketMQ's consumers meet a unit without
// a message, they skip the rest of the first segment.
func (l *Log) LeaveFirstSegment() error { return l.LeaveSegment(0) }

// LeaveSegment ends the segment at a physical offset with a blank, unless the log is already past it.
func (l *Log) LeaveSegment(start int64) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.refused(); err != nil {
		return err
	}
	if l.queue.Written() >= start+l.opts.SegmentSize {
		return nil
	}
	defer l.signalGrown() // dispatch must skip the blank even if no record follows
	return l.endSegment()
}

// endSegment fills what is left of the last segment with a blank. The caller holds appendMu.
func (l *Log) endSegment() error {
	var blank [BlankSize]byte
	return l.queue.Fill(AppendBlank(blank[:0], int(l.queue.Remaining())))
}
