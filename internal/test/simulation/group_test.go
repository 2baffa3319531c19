package simulation

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/message"
)

var errNotLeading = errors.New("the member does not lead")

// group is a group of one member that agrees to every change at once. It has no log of its own, so it keeps only what
// its store keeps. The methods for the simulation accept a nil group.
type group struct {
	grouptest.SharesOnlyTheLog
	world     *world
	machine   *assembly.Store
	stop      func() // ends the term, or nil
	files     *peerrepair.Store
	sound     atomic.Pointer[peerrepair.Patch] // a peer's copy of the damaged segment, or nil
	away      atomic.Bool                      // that peer does not answer
	repairing sync.Mutex

	mu   sync.Mutex
	next map[string]map[int32]int64 // nil outside a term, and after a failure
}

// lead begins a term. A member that cannot begin one refuses changes.
func (g *group) lead() {
	if g == nil {
		return
	}
	w := g.world
	w.settle()
	if !w.healthy() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.halt()
		return
	}
	state := (*assembly.Store)(w.store).State()
	raise := func(q queue, next int64) {
		if state.Next[q.topic] == nil {
			state.Next[q.topic] = map[int32]int64{}
		}
		state.Next[q.topic][q.id] = max(state.Next[q.topic][q.id], next)
	}
	for topic, ids := range w.founding {
		for id, next := range ids {
			if topic != "" {
				raise(queue{topic, id}, next)
			}
		}
	}
	last := map[queue]int64{}                   // after a repair, a queue may have started again
	for _, r := range withClaims(w.model.log) { // a group remembers the offsets of deleted messages
		if q, numbered := sequenceOf(r); numbered && !w.model.drops.has(r) {
			last[q] = r.QueueOffset
		}
	}
	for q, offset := range last {
		raise(q, offset+1)
	}
	if !w.ok("Restore", g.machine.Restore(w.ctx, state)) {
		g.halt()
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for topic, ids := range g.next { // Restore has waited for retention, which may have written trims or check points
		for id, next := range ids {
			raise(queue{topic, id}, next)
		}
	}
	ctx, cancel := context.WithCancel(w.ctx)
	done := make(chan struct{})
	g.next, g.stop = state.Next, func() { cancel(); <-done }
	go func() {
		defer close(done)
		g.machine.Lead(ctx)
	}()
}

// resign ends the term.
func (g *group) resign() {
	if g != nil && g.stop != nil {
		g.stop()
		g.stop = nil
		g.world.model.forgetJobs(g.world.model.end)
	}
}

// halt stops a member that cannot write.
func (g *group) halt() {
	g.next = nil
	g.world.disk.locked(func() { g.world.disk.lasting = g.world.disk.lasting || g.world.disk.recent })
}

// sequenceOf returns the queue that numbers a record. Prepared records share the topic "".
func sequenceOf(r *record) (q queue, numbered bool) {
	if r.SysFlag.Queued() {
		q = queueOf(r)
	}
	return q, r.SysFlag.Transaction() != message.FlagRollback
}

func (g *group) Append(_ context.Context, c *assembly.Change) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next == nil {
		g.world.disk.locked(func() { g.world.disk.lasting = true })
		return errNotLeading
	}
	s := (*rocketstore.Store)(g.machine)
	_, end := s.Bounds()
	var b []byte
	from, now := 0, g.world.now()
	for _, to := range c.Ends {
		r := must(commitlog.Decode(c.Records[from:]))
		q, numbered := sequenceOf(&r)
		offset := int64(-1)
		if numbered {
			offset = g.next[q.topic][q.id]
		}
		var res commitlog.Result
		b, res = commitlog.AppendPlaced(b, c.Records[from:to], end+int64(len(b)), g.world.shape.SegmentSize, now, offset)
		if g.next[q.topic] == nil {
			g.next[q.topic] = map[int32]int64{}
		}
		if numbered {
			g.next[q.topic][q.id] += int64(res.Records)
		} else {
			res.QueueOffset = r.QueueOffset
		}
		c.Results, from = append(c.Results, res), to
	}
	if err := (*assembly.Store)(s).AppendRaw(g.world.ctx, end, b); err != nil {
		g.world.disk.locked(func() { g.world.disk.recent = g.world.disk.recent || errors.Is(err, rocketstore.ErrDiskFull) })
		g.halt()
		return err
	}
	if c.Delay != nil {
		g.machine.SetDelay(*c.Delay)
	}
	return nil
}

func (g *group) LoadTable(t config.Table) error {
	_, err := config.Load(g.world.disk, t)
	return err
}

func (g *group) SaveTable(t config.Table) error {
	return config.SaveChanges(g.world.disk, t)
}

func (g *group) Expire(int64, *kept.List) error { return nil }
func (g *group) Attach(s *peerrepair.Store)     { g.files = s }
func (g *group) RepairedUnits(int)              {}

func (g *group) Repair(int64) error {
	if g.away.Load() {
		return errors.New("the peer does not answer")
	}
	if g.sound.Load() == nil {
		return nil
	}
	g.repairing.Lock()
	defer g.repairing.Unlock()
	patches, err := g.compare(g.files.Log)
	if err == nil {
		_, err = g.files.Apply(patches)
	}
	return err
}

// compare returns the patches for the damaged segment, unless it is deleted.
func (g *group) compare(l peerrepair.Log) ([]peerrepair.Patch, error) {
	sound := g.sound.Load()
	peer := func(at int64, own []byte) ([]byte, error) { return sound.Bytes[at-sound.At:][:len(own)], nil }
	c, err := peerrepair.Compare(l, peerrepair.Segment{Start: sound.At, End: sound.At + int64(len(sound.Bytes))}.Span(), []peerrepair.Peer{peer})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !c.Match(peerrepair.ExtendSum(0, sound.Bytes)):
		return nil, errors.New("no versions give the segment its checksum")
	}
	return c.Patches(), err
}

// repairClosed completes what a crash has interrupted, as a member does before it opens its store.
func (g *group) repairClosed() {
	if g != nil && g.sound.Load() != nil {
		l := peerrepair.Log{FS: g.world.disk.power, SegmentSize: g.world.shape.SegmentSize}
		must(l.Apply(must(g.compare(l)), l.WriteClosed))
		// After a failed sync, a patch may be only in the cache. A member's background pass reads the disk and writes it again.
		if name := l.FileOf(g.sound.Load().At); !g.world.disk.Linked(name) {
			cached := make([]byte, len(g.sound.Load().Bytes))
			if _, err := l.ReadAt(cached, g.sound.Load().At); err == nil {
				check(l.WriteClosed(cached, g.sound.Load().At))
			}
		}
		g.sound.Store(nil)
	}
}

// damageMember damages a record under a running member. Whatever happens next, readers must get all messages.
func (w *world) damageMember() {
	g := w.group
	if g == nil {
		return
	}
	w.sync()
	if !w.healthy() || w.faulty || len(w.model.live()) == 0 {
		return
	}
	r, l := pick(w, w.model.live()...), g.files.Log
	start, name := l.StartOf(r.PhysicalOffset), l.FileOf(r.PhysicalOffset)
	if w.disk.Linked(name) || w.model.durableEnd < w.model.end {
		return
	}
	g.sound.Store(&peerrepair.Patch{At: start, Bytes: readPrefix(w.disk.power, name, w.model.end-start)})
	w.say("damage to #%d at %d in %s", r.Flag, r.PhysicalOffset, r.Topic)
	f := must(w.disk.power.OpenFile(name, os.O_RDWR, 0))
	must(f.WriteAt(make([]byte, pick(w, 4, 8, r.Size)), r.PhysicalOffset-start))
	check(errors.Join(f.Sync(), f.Close()))
	w.offsite.edited, w.clock.blotted = true, r
	defer func() { w.clock.blotted = nil }()
	g.away.Store(true)
	if _, err := (*assembly.Store)(w.store).RawAt(r.PhysicalOffset); !errors.Is(err, rocketstore.ErrNotMended) && w.healthy() {
		fail("a damaged record without its peer gives %v", err)
	}
	g.away.Store(false)
	pick(w, func() {}, w.expire, w.wait, func() { g.resign(); g.lead() }, func() { w.arm(pick(w, alive, killed, powerCut)) })()
	w.settle()
	if w.disk.state().death == alive {
		w.read(w.store, w.model) // a filter may pass over the damage
		if _, err := (*assembly.Store)(w.store).RawAt(r.PhysicalOffset); r.PhysicalOffset >= w.model.start && (!w.model.hides(r) || !errors.Is(err, rocketstore.ErrNotFound)) {
			w.ok("RawAt", err)
		}
	}
	w.settle()
	if !w.healthy() || w.faulty {
		w.stop(killed)
		w.open()
	}
	g.sound.Store(nil)
}
