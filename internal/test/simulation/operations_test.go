package simulation

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
)

// operation is one kind of step.
type operation struct {
	name   string
	weight int
	run    func(*world)
}

func operations() []operation {
	return []operation{
		{"put", 20, func(w *world) { w.put(w.drawMessage(plain)) }},
		{"put delayed", 6, func(w *world) { w.put(w.drawMessage(delayed)) }},
		{"prepare", 6, func(w *world) { w.put(w.drawMessage(prepared)) }},
		{"end a transaction", 5, (*world).endAny},
		{"prepare and end at once", 2, (*world).transact},
		{"put a copy", 2, (*world).putCopy},
		{"put a timer", 8, (*world).putTimer},
		{"cancel a timer", 3, (*world).cancelAny},
		{"recall a timer", 2, (*world).recallAny},
		{"expire timers", 1, (*world).expireTimers},
		{"count timers", 3, (*world).countTimers},
		{"stay off for a month", 1, (*world).stayOff},
		{"work on jobs", 8, (*world).work},
		{"work into a fault", 1, func(w *world) { w.arm(pick(w, alive, alive, killed, powerCut)); w.work() }},
		{"settle a job", 5, (*world).settleAny},
		{"close a work queue", 2, (*world).closeQueue},
		{"count jobs", 2, (*world).countJobs},
		{"put a batch", 4, (*world).putBatch},
		{"put a burst", 3, (*world).putBurst},
		{"put from many goroutines", 2, (*world).putTogether},
		{"commit a batch", 12, (*world).commitBatch},
		{"commit into a fault", 3, func(w *world) { w.arm(pick(w, alive, alive, killed, powerCut)); w.commitBatch() }},
		{"commit from many goroutines", 1, (*world).raceBatches},
		{"ask for ids", 2, func(w *world) { w.checkIDs(w.store, w.model) }},
		{"limit dispatch inside a batch", 1, (*world).limitBatch},
		{"trim", 3, (*world).trimAny},
		{"delete a topic", 2, (*world).deleteAny},
		{"remove into a fault", 1, func(w *world) { w.arm(pick(w, alive, alive, killed, powerCut)); pick(w, w.trimAny, w.deleteAny)() }},
		{"remove all messages", 1, (*world).removeAll},
		{"fill the queue that is dropped", 1, (*world).fillDroppedQueue},
		{"drop a queue", 2, (*world).dropQueue},
		{"undelete", 1, (*world).undelete},
		{"messages grow old", 3, (*world).growOld},
		{"set values", 3, (*world).setValues},
		{"expire values", 1, (*world).expireValues},
		{"wait until durable", 2, (*world).waitDurable},
		{"poll", 1, (*world).poll},
		{"count messages", 2, (*world).countMessages},
		{"fill segments", 2, (*world).flood},
		{"read", 6, func(w *world) { w.read(w.store, w.model) }},
		{"consume", 3, (*world).consume},
		{"set an offset", 1, (*world).setOffset},
		{"set an offset too far", 2, (*world).readTooFar},
		{"zero the last unit", 1, (*world).zeroLastUnit},
		{"ask for the ends", 3, (*world).checkEnds},
		{"save offsets", 1, (*world).saveOffsets},
		{"save a table", 1, (*world).saveTable},
		{"sync", 2, (*world).sync},
		{"checkpoint", 3, (*world).checkpoint},
		{"expire", 3, (*world).expire},
		{"truncate", 2, (*world).truncate},
		{"limit dispatch", 1, (*world).limitDispatch},
		{"open read-only", 1, (*world).openReadOnly},
		{"feed a replica", 1, (*world).feedReplica},
		{"snapshot", 1, (*world).snapshot},
		{"change the leader", 1, func(w *world) { w.group.resign(); w.group.lead() }},
		{"damage a member", 4, (*world).damageMember},
		{"close and open", 2, func(w *world) { w.stop(alive); w.checkFiles(); w.open() }},
		{"kill", 2, func(w *world) { w.stop(killed); w.open() }},
		{"cut the power", 3, func(w *world) { w.stop(powerCut); w.open() }},
		{"damage and repair", 1, (*world).damageAndRepair},
		{"erase", 1, (*world).eraseAny},
		{"rebuild", 1, (*world).rebuild},
		{"compare the ways to ask and to copy", 1, (*world).compareCopies},
		{"compare the ways to cut", 1, (*world).compareCuts},
		{"time passes", 6, (*world).wait},
		{"the clock jumps", 1, (*world).jumpClock},
		{"the clock goes wrong", 1, (*world).setClockWrong},
		{"boot with a wrong clock", 1, (*world).bootWithWrongClock},
		{"the clock is corrected", 3, (*world).correctClock},
		{"write wrong times", 2, (*world).writeWrongTimes},
		{"outlive wrong times", 2, (*world).outliveWrongTimes},
		{"the disk's use changes", 1, (*world).changeDiskUse},
		{"the kernel writes pages back", 2, func(w *world) { check(w.disk.power.Writeback(w.rng.Uint64())) }},
		{"a call will fail", 5, func(w *world) { w.arm(alive) }},
		{"the process will die", 3, func(w *world) { w.arm(pick(w, killed, powerCut, powerCut)) }},
	}
}

// put stores a message in one of the ways that obey its properties.
func (w *world) put(m *sent) {
	way := w.rng.IntN(4)
	w.say("%s %v", [...]string{"Put", "Put", "PutAgain", "PutLoose"}[way], m)
	m.waited, m.ofBroker = w.waits(m) && way != 3, way == 2
	put := [...]func(context.Context, *message.Message) (rocketstore.PutResult, error){w.store.Put, w.store.Put, w.putAgain, w.store.PutLoose}[way]
	res, err := put(w.ctx, m.Message)
	w.answered(m, res, err)
}

func (w *world) putAgain(ctx context.Context, m *message.Message) (rocketstore.PutResult, error) {
	res, err := (*assembly.Store)(w.store).Put(ctx, m, assembly.Again)
	return rocketstore.PutResult(res), err
}

// waits reports whether the put of a message promises that it is on the disk.
func (w *world) waits(m *sent) bool {
	isRetry := m.Property(message.PropertyRetryTopic) != "" // it has only inherited its WAIT
	return w.opts.Sync == rocketstore.SyncGroup && (m.Property(message.PropertyWait) == "" || isRetry)
}

// answered gives the model the answer to a put.
func (w *world) answered(m *sent, res rocketstore.PutResult, err error) {
	w.write.answered = true
	if errors.Is(err, rocketstore.ErrMessageIllegal) && m.tight {
		m.refused = true
		w.say("refused: %v", err)
		return
	}
	w.catchUp()
	m.refused = errors.Is(err, rocketstore.ErrDiskFull) && w.healthy() && w.group == nil
	if w.ok("put", err) {
		w.acknowledged(m.Flag, res, m.waited)
		w.ok("Err", w.store.Err())
	}
}

func (w *world) acknowledged(number int32, res rocketstore.PutResult, durable bool) {
	if _, taken := w.model.acks[res.PhysicalOffset]; taken || res.PhysicalOffset < w.model.end {
		fail("#%d was acknowledged at %d, where another record is", number, res.PhysicalOffset)
	}
	w.model.acks[res.PhysicalOffset] = ack{number, res.QueueOffset}
	end := res.PhysicalOffset + int64(res.Size)
	if w.opts.Write != mappedfile.Staged {
		w.model.keptEnd = max(w.model.keptEnd, end)
	}
	if durable {
		w.model.synced(end)
	}
}

// putCopy stores a message with the properties of one that a consumer has received.
func (w *world) putCopy() {
	received := w.model.queued()[queues[0]]
	if len(received) == 0 {
		return
	}
	m := w.drawMessageTo(plain, pick(w, queues...))
	m.Properties = reserved.WithoutJob(message.Properties(pick(w, received...).Properties)).Delete(message.PropertyUniqueKey)
	m.Properties = m.Properties.Delete(message.PropertyDelay).Delete(message.PropertyTransactionPrepared) // it must not wait again
	m.tight, m.waited, m.headers = true, w.waits(m), nil
	w.say("a copy: PutAgain %v", m)
	res, err := w.putAgain(w.ctx, m.Message)
	w.answered(m, res, err)
}

func (w *world) putBatch() {
	var batch []*sent
	var messages []*message.Message
	q, size, tight, waits := w.drawQueue(), 0, false, true
	for range 1 + w.rng.IntN(4) {
		m := w.drawMessageTo(pick(w, plain, plain, plain, plain, plain, plain, plain, pick(w, delayed, timed)), q)
		batch, messages = append(batch, m), append(messages, m.Message)
		size += 150 + len(m.Topic) + len(m.Body) + len(m.Properties)
		tight, waits = tight || m.tight || m.kind != plain || size > min(int(w.shape.SegmentSize), 1800), waits && w.waits(m)
		w.say("%v", m)
	}
	for _, m := range batch {
		m.tight, m.waited = tight, waits
	}
	results, err := w.store.PutBatch(w.ctx, messages)
	results = append(results, make([]rocketstore.PutResult, len(batch))...)
	for i, m := range batch {
		w.answered(m, results[i], err)
	}
}

// putBurst stores what a broker gets in one read. A message that is refused fails alone.
func (w *world) putBurst() {
	var burst []*sent
	var messages []message.Message
	for range 2 + w.rng.IntN(5) {
		m := w.drawMessage(pick(w, plain, plain, plain, plain, plain, plain, plain, pick(w, delayed, timed)))
		m.tight, m.waited, m.ofBroker = m.tight || m.kind != plain, w.waits(m), true
		burst, messages = append(burst, m), append(messages, *m.Message)
		w.say("%v", m)
	}
	outcomes := make([]change.Outcome, len(burst))
	store, how := (*assembly.Store)(w.store), assembly.Undelayed
	if amongOtherRequests := len(burst)%2 == 0; amongOtherRequests {
		how |= assembly.Started
	}
	store.PutEach(w.ctx, messages, outcomes, how)
	var unsynced error
	if how&assembly.Started != 0 {
		unsynced = store.AwaitStarted(w.ctx)
	}
	for i, m := range burst {
		err := outcomes[i].Err
		if err == nil && m.waited {
			err = unsynced
		}
		w.answered(m, rocketstore.PutResult(outcomes[i].Result), err)
	}
}

func (w *world) putTogether() {
	var writers sync.WaitGroup
	var answers []func()
	for range 2 + w.rng.IntN(6) {
		m := w.drawMessage(pick(w, plain, plain, plain, delayed, timed, prepared))
		m.waited = w.waits(m)
		w.say("%v", m)
		var res rocketstore.PutResult
		var err error
		writers.Go(func() { res, err = w.store.Put(w.ctx, m.Message) })
		answers = append(answers, func() { w.answered(m, res, err) })
	}
	writers.Wait()
	for _, answer := range answers {
		answer()
	}
}

// flood fills several segments at once. MaxBytes must hold unless something is pending.
func (w *world) flood() {
	pending := slices.ContainsFunc(w.model.stored(), waits) || w.holdsIDs() // a delivery may start the deletion just before the check
	w.model.eachJob(func(j *job) { pending = pending || j.touched() && (j.erratic() || !j.finished()) })
	pause := 1300 * time.Millisecond // if a full disk refuses all puts, the deletion waits for its next look
	for range 4 + w.rng.IntN(12) {
		m := w.drawMessage(plain)
		m.Body, m.tight, m.waited = make([]byte, w.shape.SegmentSize/3), true, w.waits(m)
		res, err := w.store.Put(w.ctx, m.Message)
		w.answered(m, res, err)
		if !errors.Is(err, rocketstore.ErrDiskFull) || w.opts.Retention.MaxBytes == 0 {
			pause = 300 * time.Millisecond
		}
	}
	w.sleep(pause)
	r, m := &w.opts.Retention, w.model
	taken := m.end - m.start + m.kept.list.Bytes()
	holdsSegments := pending || w.refusesAtMaxBytes() || w.opts.Backup != nil || slices.ContainsFunc(m.stored(), waits)
	if r.MaxBytes > 0 && r.FilesPerRound == 0 && !holdsSegments && w.healthy() && !w.faulty && !w.refusing && w.opts.MaxMessageSize == 0 && taken > r.MaxBytes+2*w.shape.SegmentSize {
		fail("the log and the kept files have %d bytes, and MaxBytes is %d", taken, r.MaxBytes)
	}
}

func (w *world) transact() {
	m := w.drawMessage(prepared)
	m.waited = w.waits(m)
	res, err := w.store.Put(w.ctx, m.Message)
	w.answered(m, res, err)
	if err == nil {
		w.end(&record{Flag: m.Flag, PhysicalOffset: res.PhysicalOffset, QueueOffset: res.QueueOffset})
	}
}

func (w *world) endAny() {
	w.sleep(300 * time.Millisecond) // staged records may have ended it
	if open := w.model.openTransactions(); len(open) > 0 {
		w.end(pick(w, open...))
	}
}

// end commits or rolls back the transaction of a record. A second end must fail.
func (w *world) end(r *record) {
	m := w.model.sent[r.Flag]
	e := rocketstore.TransactionEnd{ProducerGroup: producerGroup, PreparedOffset: r.PhysicalOffset, Number: r.QueueOffset, Commit: commits(r.Flag)}
	w.say("end #%d, commit %t", r.Flag, e.Commit)
	known := !m.excused && (!m.ended || w.opts.Checks.Checker == nil && !w.faulty)
	m.ended = true
	var res rocketstore.PutResult
	err := w.recording("EndTransaction", func() (err error) {
		res, err = w.store.EndTransaction(w.ctx, e)
		return err
	})
	if !known && (errors.Is(err, rocketstore.ErrAlreadyEnded) || errors.Is(err, rocketstore.ErrNoPrepared)) {
		return
	}
	w.catchUp()
	if !w.ok("EndTransaction", err) {
		return
	}
	if e.Commit && res.PhysicalOffset >= w.model.end && known {
		w.acknowledged(r.Flag, res, w.opts.Sync == rocketstore.SyncGroup)
	}
	if _, err := w.store.EndTransaction(w.ctx, e); err == nil {
		fail("the transaction of %v has ended twice", m)
	}
}

// written returns the end of the last record that the store has acknowledged or shown.
func (m *model) written() int64 {
	end := m.end
	for at := range m.acks {
		end = max(end, at+1)
	}
	return end
}

func (w *world) sync() {
	end := w.model.written()
	if !w.ok("Sync", w.store.Sync()) {
		return
	}
	w.model.synced(end)
	w.secureAcks()
	w.ok("WaitAppended", (*assembly.Store)(w.store).WaitAppended(w.ctx, end))
	w.ok("WaitDispatched", w.store.WaitDispatched(w.ctx, end))
	w.settle()
	if w.model.end < end {
		fail("after Sync the log ends at %d, before an acknowledged record at %d", w.model.end, end-1)
	}
}

func (w *world) checkpoint() {
	end := w.model.written()
	if w.ok("Checkpoint", w.store.Checkpoint(w.ctx)) {
		w.model.synced(end)
		w.secureAcks()
		w.model.offsets.saved()
	}
}

func (w *world) expire() {
	w.expireWith(rocketstore.ExpireOptions{
		OlderThan: pick(w, 0, time.Second), MaxBytes: pick[int64](w, 0, 1, 1, 3) * w.shape.SegmentSize, Files: pick(w, 0, 0, 1),
		DryRun: w.oneIn(5), Force: w.oneIn(6),
	})
}

func (w *world) expireWith(o rocketstore.ExpireOptions) {
	w.say("%+v", o)
	if !o.DryRun {
		w.model.deletes = true
		defer w.model.forcing.Store(w.model.forcing.Swap(o.Force || w.model.forcing.Load()))
	}
	w.observe()
	had, end, now := w.model.holdings, w.model.end, w.now()
	w.expiring = o
	var done rocketstore.Expired
	isComplete := true
	w.keepUnconsumed(func() {
		var err error
		done, err = w.store.Expire(w.ctx, o)
		if w.opts.Backup != nil && inuse.Is(err) { // an upload has the segment open, so a later round removes it
			w.say("Expire: %v", err)
			isComplete, err = false, nil
		}
		w.ok("Expire", err)
		if done.Kept != (rocketstore.Owed{}) || done.KeptFor != "" {
			w.say("kept %+v %.30s", done.Kept, done.KeptFor)
		}
		w.observe()
	})
	w.expiring = (rocketstore.ExpireOptions{})
	if !o.DryRun && isComplete {
		w.checkTrimmedByAge(end, now)
		w.checkExpiredByAge(o, done, had, end, now)
		w.checkQuietStore(o, done, end, now)
	}
}

// sleep lets time pass. The background sync must make earlier puts durable meanwhile.
func (w *world) sleep(d time.Duration) {
	end := w.model.written()
	w.keepUnconsumed(func() { time.Sleep(d); w.settle() })
	if d > w.opts.FlushEvery && w.healthy() && !w.faulty {
		w.model.synced(end)
	}
	w.checkPunctual(d)
	if d >= time.Second {
		w.secureJobs()
	}
}

func (w *world) wait() {
	d := time.Duration(1+w.rng.IntN(pick(w, 500, 3000, 3000, 15_000, 15_000, 90_000))) * time.Millisecond
	w.say("%v", d)
	const part = 15 * time.Second
	for ; d > 0 && len(w.model.log) < mostRecords; d -= part {
		w.sleep(min(d, part))
	}
}

func (w *world) changeDiskUse() {
	w.used.Store(pick[int64](w, 0, 0, 60, 85, 95))
	w.say("to %d %%", w.used.Load())
}

// arm sets the fault that a later call of the file layer meets.
func (w *world) arm(how death) {
	opens := []crashfs.Op{crashfs.OpOpen, crashfs.OpCreate, crashfs.OpReadDir, crashfs.OpSyncDir}
	f := pick(w,
		fault{err: syscall.EIO}, fault{err: syscall.EIO, ops: writesAndSyncs}, fault{err: syscall.EMFILE, ops: opens, times: pick(w, 1, 2, 5)},
		fault{err: syscall.ENOSPC, ops: grows, times: pick(w, 1, 3)}, fault{err: syscall.ENOMEM, ops: []crashfs.Op{crashfs.OpMap}})
	f.folder, f.skip, f.death = pick(w, "", "", "commitlog", "commitlog", "consumequeue", "index", "config", "transaction"), w.rng.IntN(pick(w, 1, 4, 30)), how
	w.say("after %d calls %v in %q", f.skip, f.ops, f.folder)
	w.disk.locked(func() { w.disk.fault = &f })
}
