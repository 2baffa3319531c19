package planted

import "github.com/rocketstore/rocketstore/internal/forensics/finding"

// Plausible returns damages that look valid in isolation and show only in comparison with the rest of the store.
func Plausible() map[string][]Damage {
	entry := func(n, at int64) int64 { return Entries + 20*n + at }
	return map[string][]Damage{
		Store49: {
			{"unit, size off by one", func(h *Harm) { h.Add32(Normal, 68, 1) }, finding.WrongUnit, Normal, 60},
			{"unit, place off by one", func(h *Harm) { h.Add64(Normal, 60, 1) }, finding.WrongUnit, Normal, 60},
			{"last unit, size off by one", func(h *Harm) { h.Add32(Normal2, 17*20+8, -1) }, finding.WrongUnit, Normal2, 17 * 20},
			{"unit of the neighbour queue", func(h *Harm) {
				h.Put64(Normal, 60, uint64(h.Record("consumequeue/GoldenNormal/1/00000000000000000000", 3)))
			}, finding.WrongUnit, Normal, 60},
			{"entry, time off by one", func(h *Harm) { h.Add32(Idx1, entry(9, 12), 1) }, finding.WrongEntry, Idx1, entry(9, 12)},
			{"entry, place off by one", func(h *Harm) { h.Add64(Idx1, entry(9, 4), 1) }, finding.WrongEntry, Idx1, entry(9, 0)},
			{"header, one entry too many", func(h *Harm) { h.Add32(Idx2, 36, 1) }, finding.WrongHeader, Idx2, 36},
			{"header, one entry too few", func(h *Harm) { h.Add32(Idx2, 36, -1) }, finding.WrongHeader, Idx2, 36},
			{"header, end time one ms later", func(h *Harm) { h.Add64(Idx1, 8, 1) }, finding.WrongHeader, Idx1, 8},
			{"header, begin time one ms sooner", func(h *Harm) { h.Add64(Idx1, 0, -1) }, finding.WrongHeader, Idx1, 0},
			{"checkpoint one minute ahead", func(h *Harm) { h.Add64("checkpoint", 0, 60_000) }, finding.CheckpointBeyond, "checkpoint", 0},
			{"checkpoint of the queues one minute ahead", func(h *Harm) { h.Add64("checkpoint", 8, 60_000) }, finding.CheckpointBeyond, "checkpoint", 8},
			{"group's offset one behind the end", func(h *Harm) { h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenNormal@g":{0:69}}}`) }, finding.OffsetBeyond, "config/consumerOffset.json", 16},
			{"group's offset below -1", func(h *Harm) { h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenNormal@g":{0:-5}}}`) }, finding.OffsetBeyond, "config/consumerOffset.json", 16},
			{"segment of the log too long", func(h *Harm) { h.Cut(Log1, 262_144+4096) }, finding.WrongSize, Log1, 0},
			{"last segment of the log too long", func(h *Harm) { h.Cut(Log2, 262_144+4096) }, finding.WrongSize, Log2, 0},
			{"name of a segment off by one", func(h *Harm) { h.Move(Log1, "commitlog/00000000000000262145") }, finding.Overlap, Log2, 0},
			{"name of a queue's file off by a unit", func(h *Harm) { h.Move(Normal2, "consumequeue/GoldenNormal/0/00000000000000001020") }, finding.Gap, "consumequeue/GoldenNormal/0/00000000000000001020", 0},
			{"file of a queue too long", func(h *Harm) { h.Cut(Normal, 1020) }, finding.WrongSize, Normal, 0},
			{"empty file far behind a queue's end", func(h *Harm) {
				h.Write("consumequeue/GoldenNormal/0/00000000000000009000", string(make([]byte, 1000)))
			}, finding.Gap, "consumequeue/GoldenNormal/0/00000000000000009000", 0},
			{"segment far behind the end of the log", func(h *Harm) {
				h.Write("commitlog/00000000000002621440", string(make([]byte, 262_144)))
			}, finding.Gap, "commitlog/00000000000002621440", 0},
			{"topic of a record", func(h *Harm) { h.Rename(h.Record(Normal, 3), "GoldenNormal", "GoldenNormaX") }, finding.WrongUnit, Normal, 60},
			{"queue id of a record", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+12, 1) }, finding.OffsetTwice, Log0, -3},
			{"queue id of a record that no queue has", func(h *Harm) { h.Put32(Log0, h.Record(Normal, 3)+12, 77) }, finding.MissingQueue, "consumequeue/GoldenNormal/77", 0},
			{"topic's number of queues", func(h *Harm) { h.Replace("config/topics.json", `"readQueueNums":3`, `"readQueueNums":-3`) }, finding.BadFile, "config/topics.json", -3},
			{"topic's permission", func(h *Harm) { h.Replace("config/topics.json", `"perm":6`, `"perm":600`) }, finding.BadFile, "config/topics.json", -3},
			{"topic with the name of another", func(h *Harm) {
				h.Replace("config/topics.json", `"topicName":"GoldenOrder"`, `"topicName":"GoldenOrdeX"`)
			}, finding.BadFile, "config/topics.json", -3},
			{"header, many Entries too many", func(h *Harm) { h.Add32(Idx2, 36, 20) }, finding.WrongHeader, Idx2, 36},
		},
		Store31: {
			{"redo unit of a record that is not prepared", func(h *Harm) {
				at := h.Record("consumequeue/TopicAlpha/0/00000000000000000000", 0)
				h.Put64(Redo, 60, uint64(at))
			}, finding.WrongRedo, Redo, 60},
			{"redo unit, size off by one", func(h *Harm) { h.Add32(Redo, 68, 1) }, finding.WrongRedo, Redo, 68},
			{"state record, size off by one", func(h *Harm) { h.Add32(States, 80, 1) }, finding.WrongState, States, 80},
			{"state record, time off by a minute", func(h *Harm) { h.Add32(States, 84, 60) }, finding.WrongState, States, 84},
			{"committed, says rolled back", func(h *Harm) { h.Change(States, 72+20, func(b []byte) { b[3] ^= 8 ^ 12 }) }, finding.StateBehind, States, 92},
			{"state table's file too long", func(h *Harm) { h.Cut(States, 600) }, finding.WrongSize, States, 0},
			{"name of the Redo log's second file", func(h *Harm) {
				h.Move("transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0/00000000000000000500", "transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0/00000000000000000520")
			}, finding.Gap, "transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0/00000000000000000520", 0},
		},
	}
}
