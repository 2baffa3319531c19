package commitlog

// TruncateLive is [Log.Truncate] for a log that is in use. Records that were read before keep their bytes. No append may
// run at the same time.
func (l *Log) TruncateLive(end, lastTime int64) error {
	return l.moveEnd(end, lastTime, l.queue.TruncateLive)
}

// Unread moves the reader back to a record of the last Read. Unlike [Reader.SeekTo], it keeps those records valid.
func (r *Reader) Unread(rec *Record) {
	r.at = rec.PhysicalOffset
	r.scan.next = r.at - r.scan.base
}
