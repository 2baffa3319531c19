package simulation

import (
	"errors"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// keyedTopic is the topic that a history may compact. All other operations use it too.
const keyedTopic = "Prices"

var (
	keyedQueues = []queue{{keyedTopic, 0}, {keyedTopic, 1}}
	updateKeys  = []string{"a", "b", "a b", "c", "d", "e", "f", "g\xff"}
)

// usesKeys reports whether the history of a seed has keyedTopic.
func usesKeys(seed uint64) bool { return seed%3 == 0 }

func compactionOperations() []operation {
	return []operation{
		{"make the topic compacted", 8, (*world).setCompacted},
		{"update keys", 10, (*world).updateKeys},
		{"put without a key", 1, (*world).putKeyless},
		{"compact", 5, (*world).compact},
		{"compact into a fault", 5, (*world).compactIntoFault},
		{"overtake a reader", 1, (*world).overtakeReader},
		{"expire the originals", 3, func(w *world) { w.flood(); w.expireWith(rocketstore.ExpireOptions{MaxBytes: 1}); w.readKeyed() }},
		{"cut updates", 3, (*world).cutUpdates},
		{"damage a copy", 1, (*world).damageCopy},
		{"lose a derived compaction file", 1, (*world).loseCompactionFile},
	}
}

func (w *world) drawQueue() queue {
	if w.usesKeys && w.oneIn(2) {
		return keyedQueues[pick(w, 0, 0, 0, 1)]
	}
	return pick(w, queues...)
}

// drawKey makes a message an update. The last keys are rare, so that their values grow old.
func (w *world) drawKey(m *sent) {
	m.set(message.PropertyKeys, updateKeys[w.rng.IntN(1+w.rng.IntN(len(updateKeys)))])
}

func isCompacted(s *rocketstore.Store) bool { return (*assembly.Store)(s).Compactor().Has(keyedTopic) }

// changePolicy runs a call that durably decides whether the topic is compacted, if it succeeds.
func (w *world) changePolicy(on bool, call func() bool) {
	w.observe()
	c := &w.model.keyed
	c.unsure = c.unsure || c.on != on
	done := call()
	w.observe()
	if done {
		c.on, c.unsure = on, false
	}
}

func (w *world) setCompacted() {
	w.changePolicy(true, func() bool {
		err := w.store.SetCompacted(keyedTopic)
		w.observe()
		keyless := slices.ContainsFunc(w.model.readable(), func(r *record) bool { return string(r.Topic) == keyedTopic && keyOf(r) == "" })
		if keyless && err != nil && strings.Contains(err.Error(), "want a key") {
			return false
		}
		isKept := slices.ContainsFunc(w.model.keptRecords(), func(r *record) bool { return string(r.Topic) == keyedTopic })
		if isKept && w.group != nil && err != nil && strings.Contains(err.Error(), "a broker group does not compact") {
			return false
		}
		if table := w.ownTable(); table != nil && (err == nil || errors.Is(err, compactor.ErrTableOwned)) {
			t, _ := state.ListTopic(table, keyedTopic, int32(len(keyedQueues)))
			t.Attributes.Set(compactlog.PolicyAttribute, compactlog.PolicyCompaction)
			err = w.store.SaveTable(table)
		}
		return w.ok("SetCompacted", err)
	})
}

// ownTable returns the table of topics if the program keeps it.
func (w *world) ownTable() *config.Topics {
	if len(w.opts.Tables) == 0 {
		return nil
	}
	return w.opts.Tables[0].(*config.Topics)
}

// deleteKeyedTopic runs the deletion of the topic. Often it makes the topic compacted again.
func (w *world) deleteKeyedTopic(deletion func() bool) {
	w.changePolicy(false, func() bool {
		table := w.ownTable()
		if done := deletion(); !done || table == nil {
			return done
		}
		table.Table.Delete(keyedTopic)
		return w.ok("SaveTable", w.store.SaveTable(table))
	})
	if !w.oneIn(3) {
		w.setCompacted()
	}
}

// updateKeys puts small updates. Last must see each one at once.
func (w *world) updateKeys() {
	q := keyedQueues[pick(w, 0, 0, 0, 1)]
	for range 1 + w.rng.IntN(8) {
		m := w.newMessage(plain, q)
		w.drawKey(m)
		m.Body = []byte(pick(w, "", "1", "22", "333"))
		key := m.Property(message.PropertyKeys)
		w.say("#%d in %v: %q = %q", m.Flag, q, key, m.Body)
		began := time.Now()
		res, err := w.store.PutLoose(w.ctx, m.Message)
		if err == nil && w.model.keyed.on && w.oneIn(3) {
			r, found, err := w.store.Last(w.ctx, q.topic, q.id, key)
			if w.ok("Last", err) && w.healthy() && time.Since(began) == 0 && (found != (len(m.Body) > 0) || found && r.Flag != m.Flag) {
				fail("right after the put of %v, Last returns #%d, found %t", m, r.Flag, found)
			}
		}
		w.answered(m, res, err)
	}
	w.settle()
}

// putKeyless checks that a compacted topic and a message without a key refuse each other.
func (w *world) putKeyless() {
	m := w.newMessage(plain, pick(w, keyedQueues...))
	m.tight = w.model.keyed.on
	res, err := w.store.PutLoose(w.ctx, m.Message)
	w.answered(m, res, err)
	if err != nil {
		return
	}
	w.setCompacted()
	if w.model.keyed.on && w.model.serves(&record{Topic: []byte(m.Topic), QueueID: m.QueueID, PhysicalOffset: res.PhysicalOffset}) && w.healthy() {
		fail("a compacted topic has #%d, which has no key", m.Flag)
	}
	w.sync()
	if w.healthy() {
		w.trim(queue{m.Topic, m.QueueID}, res.QueueOffset+1)
	}
}

func (w *world) compact() {
	c, end := &w.model.keyed, w.model.written()
	c.rounds = c.rounds || c.on
	w.say("Compact")
	err := w.store.Compact(w.ctx, keyedTopic)
	w.observe()
	if (c.on || !errors.Is(err, compactor.ErrNotCompacted)) && w.ok("Compact", err) && w.healthy() { // a failed put may be held back
		c.compacted(end)
	}
	w.readKeyed()
}

// armCompaction aims a fault at the files of compaction, which take many calls.
func (w *world) armCompaction() {
	w.arm(pick(w, alive, alive, killed, powerCut))
	folder := pick(w, compactlog.Root, compactlog.Root, compactlog.LogRoot, compactlog.UnitRoot, compactlog.OwnRoot, compactlog.PositionFile, "config")
	skip := w.rng.IntN(pick(w, 3, 10, 30, 100))
	w.say("rather after %d calls in %q", skip, folder)
	w.disk.locked(func() { w.disk.fault.folder, w.disk.fault.skip = folder, skip })
}

func (w *world) compactIntoFault() {
	w.updateKeys()
	w.armCompaction()
	pick(w, w.compact, w.compact, w.compact, w.expire, w.wait, func() { w.deleteTopic(keyedTopic) }, func() { w.trimAny(); w.compact() })()
}

// cutUpdates makes Truncate meet copies, rounds and faults.
func (w *world) cutUpdates() {
	if !w.canTruncate() && w.oneIn(2) {
		w.stop(pick(w, alive, killed, powerCut))
		w.holds, w.whole = true, false
		w.open()
		w.holds = false
	}
	w.updateKeys()
	pick(w, w.compact, w.checkpoint, w.trimAny)()
	if w.oneIn(4) {
		w.armCompaction()
	}
	w.settle()
	w.truncate()
	if w.store != nil {
		w.readKeyed()
	}
}

// damageCopy damages a copy whose original is in the commit log. The repair must bring it back.
func (w *world) damageCopy() {
	defer w.open()
	w.stop(alive)
	m := w.model
	if !m.clean || !m.keyed.on || m.keyed.unsure {
		return
	}
	var copies []compactlog.Entry
	dir, live := must(compactlog.Open(w.disk.power, compactlog.Options{ReadOnly: true})), m.queued()[keyedQueues[0]]
	l := must(dir.Open(compactlog.Name{Topic: keyedTopic}))
	check(l.Scan(0, math.MaxInt64, 0, func(e *compactlog.Entry) bool {
		if slices.ContainsFunc(live, func(r *record) bool { return r.QueueOffset == e.QueueOffset }) {
			copies = append(copies, *e)
		}
		return true
	}))
	check(l.Close())
	if len(copies) == 0 {
		return
	}
	e := pick(w, copies...)
	w.say("damage to the copy at offset %d", e.QueueOffset)
	b := readFile(w.disk.power, e.File)
	clear(b[e.Position%dir.Sizes().Log:][:pick(w, 8, e.Size)])
	w.disk.locked(func() { delete(w.disk.links, e.File) })
	writeFile(w.disk.power, e.File, b)
	w.repair("compaction", func(fix *repair.Repair) (*repair.Journal, error) { return fix.Compaction(w.ctx) })
	w.checkFiles()
}

// overtakeReader runs a round inside a loop over a queue. The loop must still end with the present values.
func (w *world) overtakeReader() {
	w.sync()
	if !w.model.keyed.on {
		return
	}
	q, pause := keyedQueues[0], 1+w.rng.IntN(4)
	var got []*record
	for r, err := range w.store.Messages(q.topic, q.id, rocketstore.FromOldest) {
		if !w.ok("Messages", err) {
			return
		}
		if got = append(got, &r); len(got) == pause {
			w.updateKeys()
			w.compact()
		}
	}
	if want, ok := (reading{w, w.store, w.model}).served(q); ok && w.unharmed() && w.disk.space().inStep == plenty && !maps.EqualFunc(valuesOf(got), valuesOf(want), sameMessage) {
		fail("a loop that a round has overtaken yields %v, but the queue has %v", numbers(got), numbers(want))
	}
}

// loseCompactionFile removes a file that the store can do without.
func (w *world) loseCompactionFile() {
	defer w.open()
	w.stop(alive)
	var names []string
	for name, f := range copyFiles(w.disk.power) {
		if !f.Mode.IsDir() && (strings.HasPrefix(name, compactlog.UnitRoot) || path.Base(path.Dir(name)) == "keys" || name == compactlog.PositionFile) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if w.model.clean && len(names) > 0 {
		name := pick(w, names...)
		w.remove(name)
		if name == compactlog.PositionFile { // the gaps of a round may be filled again
			w.model.keyed.copyAgain(0, 1)
		}
	}
}

// unstage shows the model the staged puts that Last would bring out in the middle of a reading.
func (w *world) unstage(m *model) {
	if m == w.model && w.opts.Write == mappedfile.Staged { // after a refused put, the first read may sync the log
		res, _ := w.store.Get(w.ctx, rocketstore.GetRequest{Topic: jobTopic, Offset: m.nextOffset(queue{topic: jobTopic})})
		res.Release()
		w.observe()
	}
	for end := int64(-1); m == w.model && m.keyed.on && w.opts.Write == mappedfile.Staged && end != m.end; w.observe() {
		end = m.end
		_, _, err := w.store.Last(w.ctx, keyedTopic, int32(len(keyedQueues)), "a")
		w.ok("Last", err)
	}
}

func (w *world) readKeyed() {
	w.settle()
	w.unstage(w.model)
	all := w.model.queued()
	for _, q := range keyedQueues {
		reading{w, w.store, w.model}.queue(q, all[q])
	}
}

// served returns the messages of a compacted queue, once the model has accepted them. All other readers must get the same.
// It reports false if a fault hides some.
func (r reading) served(q queue) ([]*record, bool) {
	var got []*record
	for rec, err := range r.store.Messages(q.topic, q.id, rocketstore.FromOldest) {
		if !r.ok("Messages", err) {
			return nil, false
		}
		got = append(got, &rec)
	}
	if h := r.disk.state(); h.unsynced || h.death != alive { // an update may wait behind a failed sync
		return nil, false
	}
	return r.model.checkServed(q, got), true
}

// offered returns the messages of any queue of the running store, or none after a fault.
func (w *world) offered(q queue) []*record {
	if !w.model.compacts(q) {
		return w.model.queued()[q]
	}
	list, _ := reading{w, w.store, w.model}.served(q)
	return list
}

// last compares Last with the messages of a compacted queue.
func (r reading) last(q queue, served []*record) {
	values := valuesOf(served)
	for _, key := range updateKeys {
		got, found, err := r.store.Last(r.ctx, q.topic, q.id, key)
		if want := values[key]; r.ok("Last", err) && (found != (want != nil) || found && !sameMessage(&got, want)) {
			fail("Last of %q in %v returns #%d, found %t; the queue has %v", key, q, got.Flag, found, numbers(served))
		}
	}
	if want := values["c"]; want != nil && !r.shape.NoIndex && want.SysFlag.Transaction() != message.FlagCommit {
		r.queryValue(want)
	}
}

// queryValue checks that Query finds the present value of a key once, whether the commit log still has it or not.
func (r reading) queryValue(want *record) {
	times := 0
	for got, err := range r.store.Query(r.ctx, rocketstore.QueryRequest{Topic: keyedTopic, Key: keyOf(want), Begin: math.MinInt64}) {
		if !r.ok("Query", err) {
			return
		}
		if got.QueueID == want.QueueID && got.QueueOffset == want.QueueOffset && sameMessage(&got, want) {
			times++
		}
	}
	if times != 1 {
		fail("Query yields #%d, the value of %q, %d times", want.Flag, keyOf(want), times)
	}
}

// span checks the bounds of a compacted queue, and returns how many messages Stats counts for it.
func (r reading) span(q queue) int64 {
	want, _ := r.served(q)
	info, known := r.store.Queue(q.topic, q.id)
	if n := len(want); n > 0 && r.healthy() && (!known || info.Min > want[0].QueueOffset || info.Max <= want[n-1].QueueOffset) {
		fail("Queue returns %+v, %t for the compacted messages %v", info, known, numbers(want))
	}
	if !known { // the queue of a deleted topic has no messages, but a copy may show a gap in it
		return 0
	}
	return info.Max - info.Min
}
