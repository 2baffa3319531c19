package recovery

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/redolog"
)

const (
	// ScheduleTopic holds delayed messages. Its units store the delivery time instead of a tags code.
	ScheduleTopic = names.ScheduleTopic
	// LightQueuePrefix starts the names of light queues, which always have queue id 0.
	LightQueuePrefix = names.LightQueuePrefix
	// MaxHole is the largest accepted number of missing queue offsets.
	MaxHole = derive.MaxFillerRun
)

// Deriver computes the queue units (Units) and index keys (Keys) of a record, or both in one pass (Derive). [NewDeriver] makes
// one.
//
// The store and recovery set the fields after Levels. NextOffsets is a map[string]map[int32]int64, by topic and queue id. LogShape
// has the Start, End and SegmentSize of the commit log.
//
// Its fields:
//
//	Dialect *dialect.Dialect
//	Levels  DelayLevels
//	// KnownDue, if not nil, returns the known delivery time of a delayed message in milliseconds. If ok is false, the
//	// time is computed from the level and the store time.
//	KnownDue func(r *commitlog.Record) (due int64, ok bool)
//	// Next holds the offsets at which queues continue after losing messages. Recovery adds to it.
//	Next NextOffsets
//	// ReadTo holds the highest offset that a group has stored for each queue.
//	ReadTo NextOffsets
//	// Log, if not nil, returns the current shape of the commit log. Recovery sets it.
//	Log func() LogShape
//	// Claimed, if not nil, reports whether a unit points to a record of another queue that claims it. Recovery sets it.
//	Claimed func(q *consumequeue.Queue, u consumequeue.Unit) bool
type Deriver = derive.Deriver

// Derived holds what a [Deriver] computed for one record.
//
// Its fields:
//
//	// Queued is true if the record enters a queue. Unit is then its unit in its own queue.
//	Queued bool
//	Unit   consumequeue.Unit
//	// Unique and Keys are the results of [Deriver.Keys].
//	Unique, Keys []byte
//
// Its methods:
//
//	IndexKeys(r *commitlog.Record) index.Keys
//	Light(r *commitlog.Record, place func(Placement) error) error
//	Own(r *commitlog.Record) Placement
//	Units(r *commitlog.Record, place func(Placement) error) error
type Derived = derive.Derived

// Placement is a consume queue Unit with the Topic, QueueID and QueueOffset where it belongs.
//
// Its fields:
//
//	Topic       []byte
//	QueueID     int32
//	QueueOffset int64
//	Unit        consumequeue.Unit
type Placement = derive.Placement

// DelayLevels holds the delay of each level; level n is at index n-1. DeliverAt computes a delivery time.
//
// Its methods:
//
//	DeliverAt(level int, storeTime int64) int64
//	String() string
type DelayLevels = derive.DelayLevels

// NewDeriver returns a Deriver. levels is the broker's messageDelayLevel, or "" for the dialect's default.
func NewDeriver(d *dialect.Dialect, levels string) (*Deriver, error) { return derive.New(d, levels) }

// ParseDelayLevels parses messageDelayLevel: numbers with the unit s, m, h or d, separated by spaces.
func ParseDelayLevels(s string) (DelayLevels, error) { return derive.ParseDelayLevels(s) }

// Event returns the redo unit of a record, or false if the record is not part of a transaction.
func Event(r *commitlog.Record) (redolog.Unit, bool) { return derive.Event(r) }

// StandsForLoss reports whether a record is one of the [Fillers] that replace skipped damage.
func StandsForLoss(r *commitlog.Record) bool { return derive.StandsForLoss(r) }
