package derive

import (
	"encoding/binary"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// EndsBeforeLog reports whether the only file of the queues, the state table or the redo log is full, although the log has a
// record for the next place. After a clean stop, such a file was cut between two units. Unreadable files show nothing.
func (s Size) EndsBeforeLog(fsys mappedfile.FS) bool {
	unit := unitOf(s.File)
	if !s.Alone || s.impossible || unit == 1 {
		return false
	}
	last := make([]byte, unit) // each kind begins with the physical offset and the size of its record
	err := ReadPadded(fsys, s.File, last, s.Bytes-unit)
	if err != nil || mappedfile.AllZero(last) {
		return false
	}
	from := int64(binary.BigEndian.Uint64(last)) + int64(binary.BigEndian.Uint32(last[8:]))
	next, dir := (s.Start()+s.Bytes)/unit, path.Dir(s.File)
	belongs := func(r *commitlog.Record) bool {
		switch dir {
		case RedoLogDir:
			_, isEvent := Event(r)
			return isEvent
		case StateTableDir:
			return r.QueueOffset == next && r.SysFlag.Transaction() == message.FlagPrepared
		}
		return r.QueueOffset == next && r.SysFlag.Queued() && dir == path.Join(QueueDir, string(r.Topic), strconv.Itoa(int(r.QueueID)))
	}
	found := false
	segments, _ := segmentFiles(fsys, CommitLogDir)
	for _, seg := range segments {
		if seg.End() > from && !found {
			_ = scanSegment(fsys, seg, max(from, seg.Start), func(r *commitlog.Record) bool {
				found = belongs(r)
				return !found
			})
		}
	}
	return found
}
