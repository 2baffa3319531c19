// Package archive is the contract between a store and the places that keep messages beyond its commit log: compaction logs and
// tiered storage.
//
// A [PinnedDir] reads compaction logs as they were at one moment, while another process runs rounds on them.
package archive

import "github.com/rocketstore/rocketstore/commitlog"

// Queue is the archive of one consume queue. Its methods may be called from many goroutines, and leave removed messages out.
type Queue interface {
	// Widen turns the visible bounds of the consume queue into the bounds that consumers see.
	Widen(first, end int64) (int64, int64)
	// Serves reports whether a read at a queue offset goes to the archive instead of the consume queue.
	Serves(at int64) bool
	Reader
	// End returns the queue offset after the last message for which StoreTime answers.
	End() int64
	// StoreTime returns the queue offset and store time of the first message between two queue offsets, or the offset to.
	StoreTime(from, to int64) (at, time int64, err error)
}

// Reader reads the messages of one queue from another place than the log.
type Reader interface {
	// Read adds the checked records between two queue offsets to b, until b is full. It may stop earlier, and returns the
	// offset at which to go on. With an error, that is the offset of the message which it could not read.
	Read(from, to int64, b *Batch) (next int64, err error)
}

// Batch collects copies of records.
type Batch struct {
	Records []commitlog.Record // valid until Reset
	Raw     [][]byte
	Offsets []int64

	room, bytesLeft, skipsLeft int
	filter                     func(tagsCode int64) bool
	buffer                     []byte
}

const (
	maxSkips  = 800     // messages that a filter may reject in one read
	maxBuffer = 1 << 20 // bytes that a batch keeps for its next use
)

// Reset empties the batch and sets its limits. The filter may be nil.
func (b *Batch) Reset(records, bytes int, filter func(tagsCode int64) bool) {
	clear(b.Records)
	clear(b.Raw)
	if cap(b.buffer) > maxBuffer {
		b.buffer = nil
	}
	*b = Batch{b.Records[:0], b.Raw[:0], b.Offsets[:0], records, bytes, maxSkips, filter, b.buffer[:0]}
}

// Room returns how many more records the batch takes.
func (b *Batch) Room() int {
	if b.bytesLeft <= 0 || b.skipsLeft <= 0 {
		return 0
	}
	return b.room
}

// Wants reports whether a message passes the filter. Ask once for each message.
func (b *Batch) Wants(tagsCode int64) bool {
	if b.filter == nil || b.filter(tagsCode) {
		return true
	}
	b.skipsLeft--
	return false
}

// Add copies the bytes of a record into the batch.
func (b *Batch) Add(queueOffset int64, raw []byte) error {
	b.buffer = append(b.buffer, raw...)
	raw = b.buffer[len(b.buffer)-len(raw) : len(b.buffer) : len(b.buffer)]
	r, err := commitlog.Decode(raw)
	if err == nil {
		b.Records, b.Raw, b.Offsets = append(b.Records, r), append(b.Raw, raw), append(b.Offsets, queueOffset)
		b.room, b.bytesLeft = b.room-1, b.bytesLeft-len(raw)
	}
	return err
}
