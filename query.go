package rocketstore

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
)

// QueryRequest asks for the records of a topic that have a key.
type QueryRequest struct {
	Topic string
	Key   string // one word of KEYS, or a UNIQ_KEY
	// Begin and End bound the store time in ms, both included. End 0 means no bound.
	Begin, End int64
	// Max limits the number of records. Default: no limit.
	Max int
	// ByTag makes Key a tag. Only a store of RocketMQ 5.5 has tags in its index; any other yields [errors.ErrUnsupported].
	ByTag bool
}

// Query yields the records of a topic that have a key, newest first. It filters out hash collisions and duplicates.
// The records are copies that stay valid. Damage yields a [*mappedfile.CorruptError], and the rest follows.
// Records that only tiered storage or a compaction log has come last; their PhysicalOffset is no place in the commit log.
// Compaction logs have an index of their own, but none of tags.
// A damaged index entry hides the older entries of its key in that file.
// A record with a damaged magic number or position is left out, because it looks like a stale index entry.
// While a full disk keeps messages out of the index, [ErrDiskFull] comes first, and the older records follow.
// If no message can have the topic, the only value is consumequeue.ErrName.
func (s *Store) Query(ctx context.Context, req QueryRequest) iter.Seq2[commitlog.Record, error] {
	return s.core().Query(ctx, assembly.QueryRequest(req))
}

// Lookup returns a copy of the message with an offset message id ([PutResult.MessageID]), and its physical offset.
// It returns [ErrNotFound] if the log has no such record. Use [Store.Query] to find a UNIQ_KEY.
func (s *Store) Lookup(id string) (*message.Message, int64, error) { return s.core().Lookup(id) }
