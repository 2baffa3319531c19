package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// world is a store with its disk, its clock and its model. It lives in a synctest bubble.
type world struct {
	backPressure bool // KeepUnconsumed comes with RefuseWhenFull under MaxDisk
	promise      promise
	write        write
	peakPending  int64 // the most bytes that have been pending since its reserve was whole

	ctx context.Context
	// stopping is for the calls that record finished work. In one history of three it has ended, as after SIGTERM.
	stopping context.Context

	rng   *rand.Rand // of the current step
	disk  *disk
	shape rocketstore.Options // what all lives of the store share
	model *model
	skew  atomic.Int64 // of the store's clock, ms
	used  atomic.Int64 // of the disk, percent
	clock clockState

	offsite offsite

	usesKeys      bool // the history has keyedTopic
	usesLight     bool
	harmsDelays   bool
	forbidsKept   bool
	rulesTopics   bool // see rulesTopics
	isUniform     bool
	hasTrimmed    bool // the end of a history trims a uniform log too
	usesOrderKeys bool
	holds         bool // the next life must be able to truncate

	syncing atomic.Pointer[rocketstore.Store] // the open store, if it has SyncGroup

	*life
	whole  bool    // the last stop has lost nothing; a real group would bring back what a member loses
	backup *backup // a snapshot that is not examined yet
	// founding holds the next queue offsets of the last lone store. A group starts with them.
	founding map[string]map[int32]int64

	comparisons []comparison // closed stores that are not examined yet

	trace []string
	log   io.Writer // receives the trace and the store's log, or nil

	mu           sync.Mutex
	observations []func() // what the store's goroutines have seen; settle runs them
}

// life is the time from one Open to the next.
type life struct {
	opts      rocketstore.Options
	store     *rocketstore.Store        // nil while it is stopped
	group     *group                    // nil for a lone store
	refusing  bool                      // the disk has been above RefuseRatio
	faulty    bool                      // a call has failed
	expiring  rocketstore.ExpireOptions // of the call that is under way
	deleting  time.Time                 // when a segment was last removed, or the list replaced
	bounded   bool                      // it was within MaxDisk when jobs filled it
	overLimit bool                      // a limit on size may have been the reason
}

func newWorld(seed uint64, log io.Writer) *world {
	w := &world{ctx: context.Background(), rng: rand.New(rand.NewPCG(seed, 2)), log: log, life: &life{}, whole: true, usesKeys: usesKeys(seed) && !isUniform(seed)}
	w.stopping = w.ctx
	w.backPressure, w.forbidsKept, w.isUniform = seed%4 != 0, forbidsKept(seed), isUniform(seed)
	w.rulesTopics, w.harmsDelays = rulesTopics(seed), harmsDelays(seed)
	if seed%3 == 1 {
		ended, cancel := context.WithCancel(w.ctx)
		cancel()
		w.stopping = ended
	}
	w.shape, w.usesLight = w.drawShape(), usesLight(seed)
	w.model = newModel(&w.shape)
	w.model.mayBeOld = w.mayBeOld
	w.model.crews = pick(w, newCrews(), newCrews()[:1], newCrews()[:1], newCrews()[1:2], newCrews()[2:])
	if ordersByKey(seed) {
		w.usesOrderKeys = true
		w.model.crews[0].Ordered, w.model.crews[0].OrderByKey = false, true
	}
	w.model.crews[0].MayExpire = letsJobsExpire(seed)
	if usesNames(seed) && seed%43 > 6 {
		c := w.model.crews[0]
		c.DeadLetters = lettersPrefix + c.name
	}
	for _, c := range w.model.crews {
		c.handles, c.resumes = usesHandles(seed), usesHandles(seed) && seed%3 != 0
		c.pops, c.releases, c.ranks = pops(seed), changesGroups(seed), usesPriorities(seed) && !c.hasOrder()
	}
	space := w.drawRoom(isSmall(seed))
	w.disk = &disk{power: crashfs.New(space.files), room: space, rules: systemOf(seed), boot: w.rng.IntN(2), links: map[string]bool{}}
	w.watchPasses()
	if uploads(seed) {
		w.newBucket()
		w.offsite.keep = keepOf(seed)
	}
	w.say("store: dialect %s, engine %v, segments of %d, no index %t", w.shape.Dialect, w.shape.Transactions, w.shape.SegmentSize, w.shape.NoIndex)
	return w
}

// fail ends the history with a violation.
func fail(format string, args ...any) { panic(&violation{format, fmt.Sprintf(format, args...)}) }

func (w *world) say(format string, args ...any) {
	w.trace = append(w.trace, "      "+fmt.Sprintf(format, args...))
	if w.log != nil {
		fmt.Fprintln(w.log, w.trace[len(w.trace)-1])
	}
}

// later hands work from another goroutine to the simulation's own.
func (w *world) later(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observations = append(w.observations, f)
}

func (w *world) now() int64 { return time.Now().UnixMilli() + w.skew.Load() }

// doneReading tells the race detector that the files were read before the store next looks at its clock, and so before
// it writes to them again. The detector does not know that a timer fires only while the simulation sleeps.
func (w *world) doneReading() { w.skew.Add(0) }

// oneIn returns true once in n times.
func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func pick[T any](w *world, choices ...T) T { return choices[w.rng.IntN(len(choices))] }

// healthy reports whether the store has no excuse for an error.
func (w *world) healthy() bool {
	h := w.disk.state()
	return !h.recent && !h.lasting && h.death == alive
}

// unharmed reports whether the store has had no excuse for an error since it was opened.
func (w *world) unharmed() bool { return w.healthy() && !w.faulty && !w.refusing }

// ok reports whether err is nil. Any other error needs a fault as its cause.
func (w *world) ok(what string, err error) bool {
	if err == nil {
		return true
	}
	if _, full := errors.AsType[*retention.Full](err); w.healthy() && (!full || !w.refusing) && !w.isTopicFull(err) && !w.lacksRoom(what, err) {
		fail(what+" fails without a fault: %v", err)
	}
	w.say("%s: %.200v", what, err)
	return false
}

// do runs one step. It restarts a store that has died meanwhile.
func (w *world) do(s step) {
	w.rng = rand.New(rand.NewPCG(s.seed, 3))
	w.say("step %d: %s", s.number, s.op.name)
	w.trace[len(w.trace)-1] = w.trace[len(w.trace)-1][4:]
	w.beginStep()
	s.op.run(w)
	w.settle()
	w.checkPromise()
	w.model.checkDispossessed()
	if h := w.disk.state(); w.store == nil || h.death != alive || h.lasting && w.oneIn(3) {
		w.stop(pick(w, killed, alive))
		w.open()
	}
}

// settle lets the background work finish, and checks the records that have appeared.
func (w *world) settle() {
	for w.catchUp(); w.store != nil && w.disk.state().recent; w.catchUp() {
		w.faulty = true
		w.disk.locked(func() { w.disk.recent = false })
		time.Sleep(300 * time.Millisecond) // dispatch tries again
		if w.opts.Sync == rocketstore.SyncGroup {
			_ = w.store.Sync() // a put that has failed to sync holds readers back until the next sync
		}
	}
	w.observe()
}

// observe checks the records that have appeared. No time passes meanwhile.
func (w *world) observe() {
	if w.usesKeys && w.refusesAtMaxBytes() {
		w.model.keyed.rounds = true // lack of room starts them
	}
	w.catchUp()
	if w.store != nil {
		start, end := w.store.Bounds()
		was, now := w.model.kept.list, w.currentShelf()
		w.model.observe(w.disk.power, holdings{start, now}, end)
		if was != nil && was.Sum() != now.list.Sum() {
			w.model.commits = nil
		}
		w.recordLogEnd()
		w.model.keyed.follow(isCompacted(w.store))
	}
}

// catchUp waits until the store's goroutines are idle, and runs their observations.
func (w *world) catchUp() {
	w.doneReading()
	synctest.Wait()
	var fired []string
	w.disk.locked(func() { fired, w.disk.fired = w.disk.fired, nil })
	for _, f := range fired {
		w.say("FAULT %s", f)
		w.model.troubles++
		if strings.HasSuffix(f, syscall.ENOSPC.Error()) && w.usesKeys {
			w.model.keyed.rounds = true // lack of room starts them
		}
	}
	w.judgeShortage()
	var observations []func()
	w.mu.Lock()
	observations, w.observations = w.observations, nil
	w.mu.Unlock()
	for _, f := range observations {
		f()
	}
}

// stop ends the life of the store: by Close, by a kill or by a power cut. A death that has happened already comes first.
func (w *world) stop(how death) {
	w.settle()
	w.disk.die(how)
	if w.store != nil && w.disk.state().death == alive {
		w.group.resign()
		if w.group == nil {
			w.founding = (*assembly.Store)(w.store).State().Next
		}
		if w.ok("Close", w.store.Close(w.stopping)) {
			w.say("closed")
			w.model.synced(w.model.keptEnd)
			w.model.offsets.saved()
			w.model.clean = true
		}
	}
	w.abandon()
	w.syncing.Store(nil)
	w.settle()
	if w.model.clean {
		w.secureJobs()
	}
	for _, c := range w.model.crews {
		c.queue = nil
	}
	w.store, w.whole = nil, w.model.clean || w.group != nil && !w.faulty
	w.revive()
}

func (w *world) abandon() {
	if w.store != nil {
		w.group.resign()
		_ = w.store.Abandon() // the process is dead, or the store closed
	}
}

// revive starts a new process, after a restart of the system if the power was cut.
func (w *world) revive() {
	w.catchUp()
	if w.disk.handles != 0 {
		fail("%d files or mappings stay open after the store has stopped", w.disk.handles)
	}
	if w.disk.death == powerCut {
		w.examineBackup()
		image := pick(w, 0, 1, w.rng.Uint64(), w.rng.Uint64(), w.rng.Uint64())
		w.say("power cut, image %d", image)
		w.disk.restart(w.disk.power.Image(image))
		w.disk.boot += min(1, w.disk.boot)
		w.model.keptEnd, w.whole = w.model.durableEnd, w.whole && w.model.clean
	} else if !w.model.clean {
		w.say("the process ends")
	}
	if !w.model.clean {
		w.model.troubles++
	}
	w.disk.harm = harm{}
	w.disk.useTools(true)
	w.checkNames(".")
	w.group.repairClosed()
}

// open opens the store with new options. Faults may make that fail, but nothing that a crash leaves does.
func (w *world) open() {
	w.harmDelayFile()
	for {
		w.life = &life{opts: w.drawOptions()}
		for _, b := range slices.Concat(w.model.batches, w.model.pending) {
			b.window = min(b.window, w.window())
		}
		w.checkMarkerKept()
		var plan *recovery.Decision
		o := w.opts
		if w.oneIn(4) {
			o.FS = w.disk
			if d, _, err := rocketstore.Plan(w.ctx, "", &o); w.ok("Plan", err) && w.healthy() {
				plan = d
			}
		}
		before, found := w.lookFirst(), w.storedShelf()
		w.model.clean = false
		w.beginLife()
		if w.ok("Open", w.openStore()) {
			w.disk.useTools(false)
			r := w.store.Report()
			w.say("opened: log %d to %d, %d warnings", r.LogStart, r.LogEnd, len(r.Warnings))
			if w.log != nil && len(r.Warnings) > 0 {
				w.say("unclean %t: %v", r.Unclean, r.Warnings)
			}
			if plan != nil && plan.LogEnd != r.LogEnd {
				fail("Plan ends the log at %d, Open at %d", plan.LogEnd, r.LogEnd)
			}
			w.catchUp()
			w.model.recovered(w.disk.power, r, found)
			w.model.keyed.follow(isCompacted(w.store))
			w.model.keyed.unsure = w.model.keyed.unsure && !w.healthy()
			w.model.offsets.loaded(w.store)
			w.reviewStrays(r.LogEnd)
			w.checkTable()
			w.checkCount(r)
			w.checkLook(before, r)
			w.group.lead()
			w.settle()
			if w.disk.state().death == alive {
				w.read(w.store, w.model)
				w.checkStrays()
				return
			}
			w.stop(killed)
			continue
		}
		w.revive()
	}
}

// checkMarkerKept checks that no fault has cost the store its marker. The other files do not always show the dialect.
func (w *world) checkMarkerKept() {
	if _, err := ownfile.LoadMarker(w.disk.power); err != nil && len(w.model.log) > 0 {
		fail("the store has lost its marker: %v", err)
	}
}

func (w *world) openStore() (err error) {
	if !w.whole || !w.oneIn(4) {
		w.store, err = rocketstore.OpenContext(w.ctx, "", &w.opts)
		if w.opts.Sync == rocketstore.SyncGroup {
			w.syncing.Store(w.store)
		}
		return err
	}
	w.say("as the only member of a group")
	w.opts.Sync, w.opts.Write = rocketstore.SyncInterval, 0
	g := &group{world: w}
	if g.machine, err = grouptest.Open(w.ctx, "", &w.opts, g); err == nil {
		w.store, w.group = (*rocketstore.Store)(g.machine), g
	}
	return err
}

// finish checks that a store without further faults finishes all that is pending.
func (w *world) finish() {
	w.disk.locked(func() { w.disk.fault = nil })
	w.used.Store(0)
	w.examineBackup()
	w.restore()
	w.checkProgress()
	w.stop(pick(w, alive, killed, powerCut))
	w.correctClock()
	w.model.ending = true
	w.open()
	w.checkIDs(w.store, w.model)
	w.skew.Add(afterAllTimers.Milliseconds())
	time.Sleep(2 * time.Second)
	w.makeRoomForPending()
	w.sync()
	for _, r := range w.model.openTransactions() {
		w.end(r)
	}
	w.sync()
	w.read(w.store, w.model)
	w.model.checkFinished(w.model.end)
	w.countTimers()
	w.countMessages()
	w.drainJobs()
	w.stop(alive)
	w.checkFiles()
	w.open()
}
