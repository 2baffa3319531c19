package simulation

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// drawShape returns the options that are fixed when a store is made. Files are small, so that each kind fills often.
func (w *world) drawShape() rocketstore.Options {
	o := rocketstore.Options{
		Dialect: pick(w, "3.1", "4.9", "5.3"), SegmentSize: pick[int64](w, 4096, 4096, 4096, 6000, 8192, 16384, 16384, 40960),
		QueueSegmentSize: pick[int64](w, 60, 100, 400, 6000), IndexSlots: pick[int32](w, 3, 50), IndexEntries: pick[int32](w, 16, 300),
		StateSegmentSize: pick[int64](w, 48, 240), RedoSegmentSize: pick[int64](w, 60, 400), NoIndex: w.oneIn(6),
		ConsumerOffsetsFile: pick(w, "", "", config.LMQOffsetsFile), Transactions: rocketstore.HalfTopic,
	}
	if o.Dialect == "3.1" || w.oneIn(5) {
		o.Transactions = rocketstore.StateTable
	}
	if w.usesKeys { // any record of the log fits
		o.Compaction = rocketstore.Compaction{
			SegmentSize: o.SegmentSize + 2000, QueueSegmentSize: pick[int64](w, 3, 5, 12, 12, 70) * compactlog.UnitSize,
			KeepDeletions: pick(w, 0, -1, 3*time.Second, forGood),
		}
	}
	return o
}

// shortestDelays holds the shortest delay that each level ever has.
var shortestDelays = []time.Duration{time.Second, 5 * time.Second, 10 * time.Second}

// drawOptions returns the options of one life.
func (w *world) drawOptions() rocketstore.Options {
	o := w.shape
	o.FS, o.Now = w.disk, w.now
	o.Sync = pick(w, rocketstore.SyncInterval, rocketstore.SyncGroup)
	o.SyncTimeout = pick(w, 0, time.Second, rocketstore.NoTimeout)
	o.Write = pick(w, mappedfile.Mapped, mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged)
	o.FlushEvery = pick(w, time.Second, time.Hour, time.Hour)
	o.CheckpointEvery = pick(w, 0, 3*time.Second, time.Hour)
	o.Sparse, o.RecordCRC, o.HoldDelayed = w.oneIn(3), w.oneIn(20), w.oneIn(3)
	o.NoSeal = o.Sparse && o.HoldDelayed // one life in nine, without a draw of its own that would change every seed
	o.MaxMapped = pick(w, 0, 0, 1, 4)
	o.MaxMessageSize = pick[int32](w, 0, 0, 0, 2000)
	o.DedupWindow = pick(w, 0, 2*time.Second, 2*time.Second, 30*time.Second)
	o.DelayLevels = pick(w, "", "1s 5s 10s", "1s 5s 1h", "2s 20s 2m")
	if o.Dialect != "3.1" && w.oneIn(4) {
		o.StoreHost = message.HostFrom(netip.MustParseAddrPort("[2001:db8::1]:10911"))
	}
	o.Recovery = recovery.Options{
		VerifyBytes: pick[int64](w, 0, 1), IndexSafe: w.oneIn(3), ReplayMemory: pick[int64](w, 0, -1, 1000), OnDamage: w.model.onDamage,
	}
	if w.model.drops.undelete && !w.refusesUndelete() { // an opening that has failed may have done the work
		o.Recovery.Undelete = []string{droppedQueue.topic}
	}
	if w.oneIn(2) {
		o.Retention = w.drawRetention()
	}
	if w.oneIn(3) {
		o.Checks = w.drawChecks()
	}
	if w.holds {
		o.HoldDelayed, o.Checks = true, rocketstore.Checks{}
	}
	w.drawMaxDisk(&o.Retention)
	w.drawBackup(&o)
	if w.model.ending {
		o.HoldDelayed, o.Retention, o.Checks = false, rocketstore.Retention{}, rocketstore.Checks{}
	}
	o.Retention.NoKeptFiles = w.forbidsKept
	w.model.deletes = w.model.deletes || o.Retention.Every > 0
	w.model.ages = w.model.ages || o.Retention.TopicAge != nil
	w.model.ruled = w.model.ruled || o.Retention.Topic != nil
	w.model.agesLog = w.model.agesLog || o.Retention.MaxAge > 0
	if !w.usesKeys || w.oneIn(4) {
		o.Tables = []config.Table{new(config.Topics)}
	}
	if w.usesKeys {
		o.Compaction.Every = pick(w, 700*time.Millisecond, 5*time.Second, day)
		w.model.keyed.rounds = w.model.keyed.rounds || o.Compaction.Every < day
		w.say("compaction %v, own table %t", o.Compaction, o.Tables != nil)
	}
	o.Queued = w.announce
	o.Logger = slog.New(slog.DiscardHandler)
	if w.log != nil {
		o.Logger = slog.New(slog.NewTextHandler(w.log, nil))
	}
	r := &o.Retention
	w.say("options: sync %d, write %d, flush %v, mapped %d, crc %t, hold %t, checks %t; retention %v %d B, ratios %v %v %v; window %v", o.Sync, o.Write, o.FlushEvery,
		o.MaxMapped, o.RecordCRC, o.HoldDelayed, o.Checks.Checker != nil, r.MaxAge, r.MaxBytes, r.DiskRatio, r.ForceRatio, r.RefuseRatio, o.DedupWindow)
	if r.TopicAge != nil || r.KeepUnconsumed {
		w.say("ages of topics %t, keep unconsumed %t", r.TopicAge != nil, r.KeepUnconsumed)
	}
	return o
}

func (w *world) drawRetention() rocketstore.Retention {
	r := rocketstore.Retention{
		MaxAge: pick(w, 0, logAge), Hours: rocketstore.EveryHour(), Location: time.UTC, MaxBytes: pick[int64](w, 0, 1, 3) * w.shape.SegmentSize,
		DiskRatio: pick(w, 0, 0.5), ForceRatio: pick(w, 0, 0, 0.8), RefuseRatio: pick(w, 0, 0, 0.9), Every: pick(w, time.Second, 10*time.Second),
		FilesPerRound: pick(w, 0, 0, 0, 2), Interval: pick(w, 0, 0, 0, time.Millisecond), KeepQueues: w.oneIn(3), OnDelete: func([]string) {},
	}
	if r.KeepUnconsumed = w.oneIn(3); r.KeepUnconsumed && !w.oneIn(3) {
		r.MaxBytes, r.DiskRatio, r.ForceRatio = 0, 0, 0 // they would override it
	}
	if w.oneIn(3) {
		r.TopicAge = topicAge
	}
	if w.isUniform {
		r.KeepUnconsumed, r.TopicAge = false, nil
	}
	if w.rulesTopics {
		r.Topic, r.TopicAge = w.model.topicRules, nil
		w.say("rules of topics")
	}
	r.Usage = func() (mappedfile.Usage, error) {
		used := w.used.Load()
		if r.ForceRatio > 0 && used > 80 {
			w.model.forcing.Store(true)
		}
		if r.RefuseRatio > 0 && used > 90 {
			w.later(func() { w.refusing, w.model.keyed.rounds = true, w.model.keyed.rounds || w.usesKeys }) // lack of room starts rounds
		}
		return mappedfile.Usage{Used: used, Total: 100}, nil
	}
	return r
}

func (w *world) drawChecks() rocketstore.Checks {
	p := &producer{world: w, absent: w.oneIn(4), answers: w.oneIn(2)}
	return rocketstore.Checks{
		Checker: p, Every: pick(w, 2*time.Second, 20*time.Second), MinAge: time.Second, Max: pick(w, 0, 2), MaxAge: pick(w, 0, time.Minute),
		InFlight: pick(w, 0, 2), Enabled: func() bool { return true }, Slave: func() bool { return false },
		CanAsk: pick(w, nil, func(string) bool { return !p.absent }),
	}
}

// producer receives the store's questions about open transactions.
type producer struct {
	world           *world
	absent, answers bool
}

func (p *producer) Check(ctx context.Context, q rocketstore.CheckRequest) error {
	if p.absent {
		return rocketstore.ErrNoProducer
	}
	w := p.world
	r, err := commitlog.Decode(q.Record.AppendTo(nil)) // as a broker sends it
	w.later(func() {
		if err != nil {
			fail("a producer cannot read the question about transaction %d: %v", q.Number, err)
		}
		m := w.model.sentAs(&r)
		m.ended = m.ended || p.answers
	})
	if err != nil || !p.answers {
		return nil
	}
	_, failed := w.store.EndTransaction(ctx, rocketstore.TransactionEnd{
		ProducerGroup: q.Group, PreparedOffset: q.PhysicalOffset, Number: q.Number, Commit: commits(r.Flag),
	})
	return failed
}
