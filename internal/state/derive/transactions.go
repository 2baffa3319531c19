package derive

import (
	"bytes"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Event returns the redo unit of a record, or false if the record is not part of a transaction.
func Event(r *commitlog.Record) (redolog.Unit, bool) {
	u := redolog.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size}
	if StandsForLoss(r) {
		return u, false
	}
	switch r.SysFlag.Transaction() {
	case message.FlagPrepared:
		u.TagsCode = redolog.Prepared
	case message.FlagCommit, message.FlagRollback:
		u.TagsCode = r.PreparedTransactionOffset
	default:
		return u, false
	}
	// An end with a negative offset would look like a prepared message.
	return u, u.TagsCode >= 0 || r.SysFlag.Transaction() == message.FlagPrepared
}

// StateRecord returns the state table record of a prepared message. Without PGROUP the group hash is 0.
func StateRecord(r *commitlog.Record) txstate.Record {
	return txstate.Record{
		CommitOffset: r.PhysicalOffset, Size: r.Size, StoredAt: txstate.SecondsOf(r.StoreTimestamp), State: txstate.Prepared,
		GroupHash: message.HashMore(0, message.Lookup(r.Properties, message.PropertyProducerGroup)),
	}
}

// LostTopic is the topic of the records that replace skipped damage. They count as rolled back, so no RocketMQ
// version queues or indexes them.
const LostTopic = "LOST_AND_FOUND"

// StandsForLoss reports whether a record is a filler that replaces skipped damage.
func StandsForLoss(r *commitlog.Record) bool {
	return r.SysFlag.Transaction() == message.FlagRollback && len(r.Topic) > 0 && bytes.HasPrefix([]byte(LostTopic), r.Topic)
}

// Transactions holds the state table and its redo log.
type Transactions struct {
	States *txstate.Table
	Redo   *redolog.Log
}
