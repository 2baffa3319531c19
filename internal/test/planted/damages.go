package planted

import (
	"encoding/binary"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// The files in the golden stores that get damaged.
const (
	Log0    = "commitlog/00000000000000000000"
	Log1    = "commitlog/00000000000000262144"
	Log2    = "commitlog/00000000000000524288"
	Normal  = "consumequeue/GoldenNormal/0/00000000000000000000"
	Normal2 = "consumequeue/GoldenNormal/0/00000000000000001000"
	Delayed = "consumequeue/SCHEDULE_TOPIC_XXXX/0/00000000000000000000"
	Idx1    = "index/20261129203500354"
	Idx2    = "index/20261129203501297"
	Entries = 40 + 4*100 // offset of the entries in a 4.9.7 index file
	States  = "transaction/statetable/00000000000000000000"
	Redo    = "transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0/00000000000000000000"
	Batch   = "batchconsumequeue/GoldenBcq/0/00000000000000000000"
	ExtFile = "consumequeue_ext/GoldenExt/0/00000000000000000000"
	ExtUnit = "consumequeue/GoldenExt/0/00000000000000000000"
)

// The golden stores that get damaged.
const (
	Store31  = "rocketmq-3.1.4/clean"
	Store49  = "rocketmq-4.9.7/clean"
	StoreBCQ = "rocketmq-5.3.3/batchcq"
	StoreExt = "rocketmq-5.3.3/ext"
	StoreCRC = "rocketmq-5.3.3/crc"
)

// Damage is one way to damage a store, with the finding that it must cause.
type Damage struct {
	Name string
	Do   func(h *Harm)
	Kind finding.Kind
	File string
	// Offset is the finding's offset in File. -3 means the record of unit 3 of Normal in Log0, and any offset elsewhere.
	Offset int64
}

// All returns the damages for each golden store.
func All() map[string][]Damage {
	return map[string][]Damage{
		Store49: append(append(append(logDamages(), queueDamages()...), indexDamages()...), otherDamages()...),
		Store31: transactionDamages(),
		StoreBCQ: {
			{"batch unit, place of the record", func(h *Harm) { h.Put64(Batch, 46, 7) }, finding.WrongUnit, Batch, 46},
			{"batch unit, size", func(h *Harm) { h.Put32(Batch, 46+8, 7) }, finding.WrongUnit, Batch, 46},
			{"batch unit, base offset", func(h *Harm) { h.Put64(Batch, 46+28, 77) }, finding.WrongUnit, Batch, 46},
			{"batch unit, number of messages", func(h *Harm) { h.Xor(Batch, 46+37) }, finding.WrongUnit, Batch, 46},
			{"batch unit zeroed", func(h *Harm) { h.Zero(Batch, 92, 46) }, finding.MissingUnits, Batch, 138},
		},
		StoreExt: {
			{"extension unit, tags code", func(h *Harm) { h.Put64(ExtFile, 2, 12345) }, finding.WrongExt, ExtFile, 0},
			{"extension unit, store time", func(h *Harm) { h.Xor(ExtFile, 10) }, finding.WrongExt, ExtFile, 0},
			{"address of an extension unit", func(h *Harm) { h.Put64(ExtUnit, 12, 1<<63|5000) }, finding.WrongExt, ExtUnit, 12},
			{"extension unit, size", func(h *Harm) { h.Xor(ExtFile, 0) }, finding.BadUnit, ExtFile, 0},
		},
		StoreCRC: {
			{"property of a record with a CRC over all of it", func(h *Harm) { h.Change(Log0, 0, func(b []byte) { b[binary.BigEndian.Uint32(b)-40] ^= 1 }) }, finding.BadCRC, Log0, 0},
		},
	}
}

func logDamages() []Damage {
	return []Damage{
		{"body", func(h *Harm) { h.Xor(Log0, h.Record(Normal, 3)+90) }, finding.BadCRC, Log0, -3},
		{"magic", func(h *Harm) { h.Xor(Log0, h.Record(Normal, 3)+4) }, finding.BadMagic, Log0, -3},
		{"size", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3), 50) }, finding.BadSize, Log0, -3},
		{"place that the record says", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+28, 99) }, finding.BadPlace, Log0, -3},
		{"start of a record zeroed", func(h *Harm) { h.Zero(Log0, h.Record(Normal, 3), 100) }, finding.Zeros, Log0, -3},
		{"queue offset in a record", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+20, 2) }, finding.OffsetTwice, Log0, -3},
		{"queue offset that is far off", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+20, 1<<40) }, finding.WrongField, Log0, -3},
		{"queue offset below 0", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+20, 1<<63) }, finding.WrongField, Log0, -3},
		{"queue id below 0", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+12, 1<<31) }, finding.WrongField, Log0, -3},
		{"system flag of no line", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+36, 1<<26) }, finding.WrongField, Log0, -3},
		{"store time below 0", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+56, 1<<63) }, finding.WrongField, Log0, -3},
		{"port of the born host", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+52, 1<<30) }, finding.WrongField, Log0, -3},
		{"port of the store host", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+68, 1<<31) }, finding.WrongField, Log0, -3},
		{"times consumed again", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+72, 1<<31) }, finding.WrongField, Log0, -3},
		{"place of the prepared message", func(h *Harm) { h.Put64(Log0, h.Record(Normal, 3)+76, 1<<63) }, finding.WrongField, Log0, -3},
		{"segment in the middle removed", func(h *Harm) { h.Remove(Log1) }, finding.Gap, Log2, 0},
		{"segment in the middle cut", func(h *Harm) { h.Cut(Log1, 200_000) }, finding.WrongSize, Log1, 0},
		{"last segment cut", func(h *Harm) { h.Cut(Log2, 30_000) }, finding.ShortSegment, Log2, 30_000},
		{"last segment empty", func(h *Harm) { h.Cut(Log2, 0) }, finding.EmptySegment, Log2, 0},
		{"file with another name", func(h *Harm) { h.Write("commitlog/copy", "") }, finding.ForeignFile, "commitlog/copy", 0},
	}
}

func queueDamages() []Damage {
	return []Damage{
		{"unit, place", func(h *Harm) { h.Put64(Normal, 60, 12345) }, finding.WrongUnit, Normal, 60},
		{"unit, size", func(h *Harm) { h.Xor(Normal, 60+11) }, finding.WrongUnit, Normal, 60},
		{"unit, tags code", func(h *Harm) { h.Xor(Normal, 60+19) }, finding.WrongUnit, Normal, 72},
		{"unit zeroed", func(h *Harm) { h.Zero(Normal, 60, 20) }, finding.Zeros, Normal, 60},
		{"impossible unit", func(h *Harm) { h.Put64(Normal, 60, 1<<63) }, finding.BadUnit, Normal, 60},
		{"filler over a unit", func(h *Harm) { h.Zero(Normal, 60, 20); h.Put32(Normal, 68, 0x7FFFFFFF) }, finding.MissingUnits, Normal, 60},
		{"two units swapped", func(h *Harm) { h.Swap(Normal, 60, 80, 20) }, finding.WrongUnit, Normal, 80},
		{"last units zeroed", func(h *Harm) { h.Zero(Normal2, 16*20, 40) }, finding.QueueBehind, Normal2, 320},
		{"unit behind the end of the log", func(h *Harm) { h.Put64(Normal2, 360, 600_000); h.Put32(Normal2, 368, 300) }, finding.UnitBeyond, Normal2, 360},
		{"unit into a record", func(h *Harm) { h.Put64(Normal2, 360, 5); h.Put32(Normal2, 368, 300) }, finding.WrongUnit, Normal2, 360},
		{"unit there twice", func(h *Harm) { h.Change(Normal2, 340, func(b []byte) { copy(b[20:40], b[:20]) }) }, finding.WrongUnit, Normal2, 360},
		{"queue removed", func(h *Harm) { h.Remove("consumequeue/GoldenTx/0") }, finding.MissingQueue, "consumequeue/GoldenTx/0", 0},
		{"first file of a queue removed", func(h *Harm) { h.Remove(Normal) }, finding.MissingUnits, "consumequeue/GoldenNormal/0", 0},
		{"file of a queue in the middle removed", func(h *Harm) { h.Remove("consumequeue/GoldenNormal/1/00000000000000001000") }, finding.Gap, "consumequeue/GoldenNormal/1/00000000000000002000", 0},
		{"file of a queue cut", func(h *Harm) { h.Cut(Normal, 990) }, finding.WrongSize, Normal, 0},
		{"folder that is no queue", func(h *Harm) { h.Write("consumequeue/GoldenTx/x/f", "") }, finding.ForeignFile, "consumequeue/GoldenTx/x", 0},
		{"delivery time", func(h *Harm) { h.Put64(Delayed, 12, 100) }, finding.WrongTime, Delayed, 12},
		{"delivery time off by a little", func(h *Harm) { h.Xor(Delayed, 20+19) }, finding.WrongTime, Delayed, 32},
	}
}

func indexDamages() []Damage {
	entry := func(n, at int64) int64 { return Entries + 20*n + at }
	return []Damage{
		{"key hash", func(h *Harm) { h.Xor(Idx1, entry(9, 3)) }, finding.WrongEntry, Idx1, entry(9, 0)},
		{"entry, place", func(h *Harm) { h.Xor(Idx1, entry(9, 11)) }, finding.WrongEntry, Idx1, entry(9, 0)},
		{"entry, far place", func(h *Harm) { h.Put64(Idx1, entry(9, 4), 1<<40) }, finding.EntryBeyond, Idx1, entry(9, 0)},
		{"entry, time", func(h *Harm) { h.Put32(Idx1, entry(9, 12), 4711) }, finding.WrongEntry, Idx1, entry(9, 12)},
		{"entry, one before", func(h *Harm) { h.Put32(Idx1, entry(200, 16), 150) }, finding.BadIndex, Idx1, entry(200, 16)},
		{"entry zeroed", func(h *Harm) { h.Zero(Idx1, entry(200, 0), 20) }, finding.WrongEntry, Idx1, entry(200, 0)},
		{"slot", func(h *Harm) {
			h.Change(Idx1, 40+4*5, func(b []byte) { binary.BigEndian.PutUint32(b, binary.BigEndian.Uint32(b)^3) })
		}, finding.BadIndex, Idx1, 60},
		{"slot zeroed", func(h *Harm) { h.Zero(Idx1, 40+4*5, 4) }, finding.BadIndex, Idx1, 60},
		{"header, begin time", func(h *Harm) { h.Xor(Idx1, 7) }, finding.WrongHeader, Idx1, 0},
		{"header, end time", func(h *Harm) { h.Xor(Idx1, 15) }, finding.WrongHeader, Idx1, 8},
		{"header, begin offset", func(h *Harm) { h.Xor(Idx1, 23) }, finding.WrongHeader, Idx1, 16},
		{"header, end offset", func(h *Harm) { h.Xor(Idx1, 31) }, finding.WrongHeader, Idx1, 24},
		{"header, slot count", func(h *Harm) { h.Put32(Idx1, 32, 3) }, finding.WrongHeader, Idx1, 32},
		{"header, index count", func(h *Harm) { h.Put32(Idx2, 36, 300) }, finding.WrongHeader, Idx2, 36},
		{"slot with a number beyond the file", func(h *Harm) { h.Put32(Idx1, 60, 1<<31-1) }, finding.BadIndex, Idx1, 60},
		{"slot with the number of no entry", func(h *Harm) { h.Put32(Idx2, 60, 390) }, finding.BadIndex, Idx2, 60},
		{"header and slots zeroed", func(h *Harm) { h.Zero(Idx2, 0, 460) }, finding.WrongHeader, Idx2, 0},
		{"file there twice", func(h *Harm) { h.Write("index/20261129203501298", h.Read(Idx2)) }, finding.WrongHeader, "index/20261129203501298", 16},
		{"first file removed", func(h *Harm) { h.Remove(Idx1) }, finding.MissingKeys, Idx2, 0},
		{"last file removed", func(h *Harm) { h.Remove(Idx2) }, finding.IndexBehind, "index", 0},
		{"file cut", func(h *Harm) { h.Cut(Idx1, 8000) }, finding.WrongSize, Idx1, 0},
		{"name of another sort", func(h *Harm) { h.Write("index/2026", "") }, finding.ForeignFile, "index/2026", 0},
	}
}

func otherDamages() []Damage {
	const half, op = "consumequeue/RMQ_SYS_TRANS_HALF_TOPIC/0/00000000000000000000", "consumequeue/RMQ_SYS_TRANS_OP_HALF_TOPIC/0/00000000000000000000"
	return []Damage{
		{"checkpoint, log", func(h *Harm) { h.Put64("checkpoint", 0, 1<<42) }, finding.CheckpointBeyond, "checkpoint", 0},
		{"checkpoint, queues", func(h *Harm) { h.Put64("checkpoint", 8, 1<<42) }, finding.CheckpointBeyond, "checkpoint", 8},
		{"checkpoint, index", func(h *Harm) { h.Put64("checkpoint", 16, 1<<63) }, finding.CheckpointBeyond, "checkpoint", 16},
		{"checkpoint empty", func(h *Harm) { h.Cut("checkpoint", 0) }, finding.BadFile, "checkpoint", 0},
		{"checkpoint cut", func(h *Harm) { h.Cut("checkpoint", 512) }, finding.WrongSize, "checkpoint", 512},
		{"topics cut, no backup", func(h *Harm) { h.Cut("config/topics.json", 100); h.Remove("config/topics.json.bak") }, finding.BadFile, "config/topics.json", 100},
		{"offsets of NUL, with backup", func(h *Harm) { h.Write("config/consumerOffset.json", "\x00\x00\x00") }, finding.BackupInUse, "config/consumerOffset.json", 0},
		{"a group's offset", func(h *Harm) { h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenTx@g":{0:99}}}`) }, finding.OffsetBeyond, "config/consumerOffset.json", 16},
		{"progress of a delay level", func(h *Harm) { h.Write("config/delayOffset.json", `{"offsetTable":{1:99}}`) }, finding.OffsetBeyond, "config/delayOffset.json", 16},
		{"file under config for another one", func(h *Harm) { h.Write("config/topics.json", h.Read("config/consumerOffset.json")) }, finding.BadFile, "config/topics.json", 0},
		{"filter file cut", func(h *Harm) { h.Write("config/consumerFilter.json", `{"filterDataByTopic":{`) }, finding.BadFile, "config/consumerFilter.json", 0},
		{"filter file of NUL", func(h *Harm) { h.Write("config/consumerFilter.json", "\x00") }, finding.BadFile, "config/consumerFilter.json", 0},
		{"half message without its topic", func(h *Harm) { h.Rename(h.Record(half, 2), "REAL_TOPIC", "REAL_topic") }, finding.Orphan, Log2, -3},
		{"op message of no half message", func(h *Harm) { h.Body(h.Record(op, 0), "9") }, finding.BadCRC, Log2, -3},
	}
}

func transactionDamages() []Damage {
	return []Damage{
		{"state record, place", func(h *Harm) { h.Put64(States, 72, 5) }, finding.WrongState, States, 72},
		{"state record, far place", func(h *Harm) { h.Put64(States, 72, 1<<40) }, finding.Orphan, States, 72},
		{"state record, size", func(h *Harm) { h.Xor(States, 72+11) }, finding.WrongState, States, 80},
		{"state record, time", func(h *Harm) { h.Xor(States, 72+13) }, finding.WrongState, States, 84},
		{"state record, sign of the time", func(h *Harm) { h.Change(States, 72+12, func(b []byte) { b[0] ^= 0x80 }) }, finding.WrongState, States, 84},
		{"index header, sign of the begin time", func(h *Harm) { h.Change("index/20261129202851238", 0, func(b []byte) { b[0] ^= 0x80 }) }, finding.WrongHeader, "index/20261129202851238", 0},
		{"state record, group", func(h *Harm) { h.Xor(States, 72+19) }, finding.WrongState, States, 88},
		{"committed, says prepared", func(h *Harm) { h.Put32(States, 72+20, 4) }, finding.StateBehind, States, 92},
		{"no state", func(h *Harm) { h.Put32(States, 72+20, 7) }, finding.BadUnit, States, 72},
		{"prepared, says committed", func(h *Harm) { h.Put32(States, 48+20, 8) }, finding.StateBehind, States, 68},
		{"state records swapped", func(h *Harm) { h.Swap(States, 72, 96, 24) }, finding.Renumbered, States, 72},
		{"state record zeroed", func(h *Harm) { h.Zero(States, 72, 24) }, finding.Zeros, States, 72},
		{"state record of an open transaction zeroed", func(h *Harm) { h.Zero(States, 48, 24) }, finding.MissingState, Log0, 4672},
		{"redo unit, place", func(h *Harm) { h.Xor(Redo, 60+7) }, finding.WrongRedo, Redo, 60},
		{"redo unit, size", func(h *Harm) { h.Xor(Redo, 60+11) }, finding.WrongRedo, Redo, 68},
		{"redo unit, transaction", func(h *Harm) { h.Put64(Redo, 60+12, 1) }, finding.WrongRedo, Redo, 72},
		{"redo unit zeroed", func(h *Harm) { h.Zero(Redo, 60, 20) }, finding.MissingRedo, Redo, 80},
		{"redo unit behind the end of the log", func(h *Harm) { h.Put64(Redo, 60, 1<<40) }, finding.RedoBeyond, Redo, 60},
		{"index file in the middle removed", func(h *Harm) { h.Remove("index/20261129202851424") }, finding.MissingKeys, "index/20261129202851709", 260},
	}
}
