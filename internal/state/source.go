package state

import "github.com/rocketstore/rocketstore/commitlog"

// Source reads the queues of a store, for the rules of this layer. An open store has one, and so has a directory.
// One goroutine may use it at a time.
type Source interface {
	// Bounds returns the queue offsets of the first record and after the last, or zeros if there is no such queue.
	Bounds(topic string, id int32) (first, end int64)
	// Record returns a record that stays valid until the next call, or nil for a filler or a deleted record.
	// An error that matches mappedfile.ErrCorrupt concerns only that record.
	Record(topic string, id int32, at int64) (*commitlog.Record, error)
}
