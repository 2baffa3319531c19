package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/invariant"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

var (
	firstSeed = flag.Uint64("sim.from", 1, "the first seed")
	histories = flag.Uint64("sim.seeds", 0, "how many histories to run; 0: 4, or more in a long run")
	stride    = flag.Uint64("sim.stride", 1, "the distance between seeds; the multiples of 3 have a compacted topic")
	duration  = flag.Duration("sim.for", 0, "run histories for this long, instead of -sim.seeds")
	findings  = flag.Int("sim.findings", 1, "stop after this many failed histories")
	shrinks   = flag.Bool("sim.shrink", true, "shrink a failed history")
	procs     = flag.Int("sim.procs", 1, "processors for the store's goroutines")
	oneSeed   = flag.Uint64("sim.seed", 0, "run only this history, and print the store's log")
	someSteps = flag.String("sim.steps", "", "with -sim.seed: the numbers of the steps to run, separated by commas")
)

// longHistories returns the number of histories in a long run. The race detector makes a history ten times slower.
func longHistories() uint64 {
	if invariant.Enabled {
		return 15
	}
	return 150
}

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the copies of a damaged store would bury a failure under their errors
	m.Run()
}

// step is one entry of a history. Its seed draws its arguments, so it does the same when other steps are left out.
type step struct {
	number int
	op     *operation
	seed   uint64
}

// drawHistory returns the steps of a seed. Each history leaves some operations out, so that the rest meet more often.
func drawHistory(seed uint64) []step {
	rng := rand.New(rand.NewPCG(seed, 1))
	var pool []*operation
	all := operations()
	if usesKeys(seed) {
		all = append(all, compactionOperations()...)
	}
	if isSmall(seed) {
		all = append(all, roomOperations()...)
	}
	if changesRules(seed) {
		all = append(all, ruleOperations()...)
	}
	if changesGroups(seed) {
		all = append(all, groupOperations()...)
	}
	if usesHandles(seed) {
		all = append(all, handleOperations()...)
	}
	if usesHandles(seed) && !isOlder(seed) {
		all = append(all, operatorOperations()...)
	}
	if usesNames(seed) {
		all = append(all, nameOperations()...)
	}
	if usesLight(seed) {
		all = append(all, lightOperations()...)
	}
	if systemOf(seed).IgnoreCase {
		all = append(all, systemOperations()...)
	}
	if uploads(seed) {
		all = append(all, bucketOperations()...)
	}
	if sharesBucket(seed) {
		all = append(all, sharedBucketOperations()...)
	}
	if movesEnds(seed) {
		all = append(all, endOperations()...)
	}
	if !isOlder(seed) {
		all = append(all, passOperations()...)
	}
	if isUniform(seed) {
		all = uniformOperations(all)
	}
	for _, op := range all {
		pool = append(pool, slices.Repeat([]*operation{&op}, op.weight*[]int{0, 1, 1, 3}[rng.IntN(4)])...)
	}
	steps := make([]step, 20+rng.IntN(140))
	for i := range steps {
		steps[i] = step{i, pool[rng.IntN(len(pool))], rng.Uint64()}
	}
	if changesGroups(seed) && !isUniform(seed) { // at the end, so that the seeds of TestHistoriesWithRareMeetings keep their histories
		for range 3 {
			steps = append(steps, step{len(steps), &operation{name: "change a group under its reader", run: (*world).overtake}, rng.Uint64()})
		}
	}
	if fillsWithJobs(seed) {
		for _, op := range fullStoreOperations() {
			steps = append(steps, step{len(steps), &op, rng.Uint64()})
		}
	}
	return steps
}

// violation is a broken promise. The first line of its format names the kind.
type violation struct{ kind, text string }

// mostRecords ends a history early. The model's cost is quadratic.
const mostRecords = 2000

// run runs steps in a new world. It returns what happened, and the first violation.
func run(t *testing.T, seed uint64, steps []step, log io.Writer) (trace []string, found *violation) {
	const patience = 5 * time.Minute // of real time
	defer time.AfterFunc(patience, func() { debug.SetTraceback("all"); panic(fmt.Sprintf("seed %d hangs", seed)) }).Stop()
	var comparisons []comparison
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, log)
		defer func() {
			switch v := recover().(type) {
			case nil:
			case *violation:
				found = v
			default:
				found = &violation{"panic", fmt.Sprintf("panic: %v\n%s", v, debug.Stack())}
			}
			if found != nil && log != nil {
				w.model.print(log)
			}
			w.disk.die(killed)
			w.abandon()
			trace, comparisons = w.trace, w.comparisons
		}()
		w.open()
		if w.usesKeys && !w.oneIn(4) {
			w.setCompacted()
		}
		for _, s := range steps {
			if len(w.model.log) < mostRecords {
				w.do(s)
			}
		}
		if *allWays {
			w.do(step{-1, &operation{name: "compare all ways", run: func(w *world) { w.compareCopies(); w.compareCuts() }}, seed})
		}
		w.do(step{-1, &operation{name: "the end", run: (*world).finish}, seed})
	})
	if found == nil {
		found = compare(t, comparisons)
	}
	return trace, found
}

// shrink leaves out steps while the history still fails in the same way.
func shrink(t *testing.T, seed uint64, steps []step, kind string) []step {
	for size := len(steps) / 2; size > 0; {
		before := len(steps)
		for at := len(steps) - size; at >= 0; at -= size {
			fewer := slices.Delete(slices.Clone(steps), at, at+size)
			if _, v := run(t, seed, fewer, nil); v != nil && v.kind == kind {
				steps = fewer
			}
		}
		if size > 1 || len(steps) == before {
			size /= 2
		}
	}
	return steps
}

// report fails the test with a shrunk history.
func report(t *testing.T, seed uint64, trace []string, found *violation) {
	steps := drawHistory(seed)
	if *shrinks {
		steps = shrink(t, seed, steps, found.kind)
	}
	if shorter, v := run(t, seed, steps, nil); v != nil {
		trace, found = shorter, v
	} else {
		steps = drawHistory(seed)
	}
	numbers := []string{"-1"}
	for _, s := range steps {
		numbers = append(numbers, strconv.Itoa(s.number))
	}
	t.Errorf("seed %d: %s\n%s\nrepeat: go test ./internal/test/simulation -run Simulation -sim.seed=%d -sim.steps=%s -sim.windows=%t",
		seed, found.text, strings.Join(trace, "\n"), seed, strings.Join(numbers, ","), *allWindows)
}

func TestSimulation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(*procs))
	if *oneSeed != 0 {
		steps := slices.DeleteFunc(drawHistory(*oneSeed), func(s step) bool {
			return *someSteps != "" && !slices.Contains(strings.Split(*someSteps, ","), strconv.Itoa(s.number))
		})
		if _, v := run(t, *oneSeed, steps, t.Output()); v != nil {
			t.Fatal(v.text)
		}
		return
	}
	began, seed, steps := time.Now(), *firstSeed, 0
	count := cmp.Or(*histories, longtest.Size(4, longHistories()))
	more := func() bool {
		return time.Since(began) < *duration || *duration == 0 && (seed-*firstSeed) / *stride < count
	}
	for failed := 0; failed < *findings && more(); seed += *stride {
		history := drawHistory(seed)
		steps += len(history)
		if trace, v := run(t, seed, history, nil); v != nil {
			failed++
			report(t, seed, trace, v)
		}
	}
	t.Logf("seeds %d to %d: %d steps in %v", *firstSeed, seed-*stride, steps, time.Since(began).Round(time.Second))
}

// These histories have met faults that no smaller test shows. A new operation changes what a seed draws.
func TestHistoriesWithRareMeetings(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, meetings := range []map[uint64]string{nameMeetings, passMeetings, rareMeetings, earlyMeetings} {
		for seed, meeting := range meetings {
			if _, v := run(t, seed, drawHistory(seed), nil); v != nil {
				t.Errorf("seed %d, %s: %s", seed, meeting, v.text)
			}
		}
	}
}

// nameMeetings takes the seed of each new finding.
var nameMeetings = map[uint64]string{
	1684:  "the progress of a delay level is lost while its first message is postponed",
	10414: "a cut takes the delivery of an expired check point, whose message is kept",
	10538: "a due segment stays for the check points of jobs, and has none of their messages",
	45454: "the same as 1684, after a power cut",
	46703: "the export of a kept message that its light queue has lost, in a store without a catalog",

	130552: "a cut takes the retry copy of a kept message, whose check point has expired",
	130642: "erase blanks the new error of a job that an earlier run has erased",
	132575: "a list has a new job at the offset of a deleted one, after the loss of their queue",
	133822: "retention takes the message of a leased job, whose key others wait for",
	133690: "an operator cancels a timed job under both of its ids",
	141906: "a lease meets a kill, and counts the last attempt of a job that may have come early",
	146979: "a schedule puts its run again right after a cut has taken it",
	147239: "an ordered group reads a job that another has kept alone, after an import",
}

// passMeetings holds seeds whose histories lack nameOperations. Add none: an entry here changes what a seed draws.
var passMeetings = map[uint64]string{
	443: "the marks of a work queue are kept, and the deletion of their topic leaves the log",
	668: "the same, and the group has no offset in that queue",
	907: "a queue has lost its files, and its kept records stay only for a service",
	842: "many small kept files, whose blocks count for MaxDisk",

	1637:  "recovery cuts the log before the boundary of an interrupted pass",
	1772:  "MaxAge trims a uniform log, and the disk fills",
	45457: "a pass is killed after its list, and the next one must keep what that list has hidden",
	49127: "a uniform log has a half empty segment, and the disk fills",
}

// isOlder reports whether a seed was pinned before passOperations. It keeps its history.
func isOlder(seed uint64) bool { return rareMeetings[seed]+earlyMeetings[seed]+endMeetings[seed] != "" }

// rareMeetings holds seeds whose histories lack passOperations. Add none: an entry here changes what a seed draws.
var rareMeetings = map[uint64]string{
	122117:    "the sync of fillers fails, and a full disk postpones the unit after them",
	122291:    "recovery skips a dead letter, and a cut then leaves a gap among the timers",
	122856:    "the same for the last record of a segment, before any search for lost jobs",
	123807:    "back pressure, and pending records that fill a tiny MaxBytes",
	124027:    "the same",
	7700187:   "a poll between two segments of a pass, in a queue with kept jobs",
	7700216:   "the same for Tail",
	7700547:   "the last trims of a history with a uniform log",
	91210187:  "erase blanks the last error of a job in its copy and in its marks",
	610081:    "a cursor passes trimmed messages, and a skip then takes the record of the trim",
	33000037:  "two large timers fill MaxBytes under back pressure",
	33001587:  "the room for one new queue decides at MaxDisk",
	33003252:  "a batch that would begin several queues at MaxDisk",
	33004521:  "retention deletes a dead letter during its redrive",
	33010781:  "force deletes the copy of a moved id",
	33020552:  "delayed jobs fill the disk, and the new room must restore the reserve too",
	33030707:  "on Windows, an upload has an expired segment open",
	33040840:  "a cut takes the op message of a give-up, whose half message is the first record",
	33062287:  "a put at MaxDisk right after the commit that frees the oldest segment",
	33070524:  "a rewind brings back a cancelled job whose worker still has its key",
	33080557:  "back pressure refuses a put, and the same step opens the store without it",
	33090762:  "three timers take two of the three segments of MaxBytes",
	33091051:  "force deletes the log of a dropped queue, which is all that the backup has",
	33100173:  "a trim is in the log, and its dispatch fails",
	33203627:  "a full disk postpones the replay of lost queues, and Truncate comes before the first put",
	33300040:  "a parked copy is skipped, and a cut takes back the deletion of its group",
	33300485:  "convert, and a revive queue that ends with fillers",
	33402942:  "waiting jobs exceed MaxBytes, and the records that accompany their copies fill the log again",
	77000314:  "a search by time in a long queue, when the clock has reached the times of a wrong one",
	77000587:  "a put ends a segment on a full disk, and a replica reads up to that end",
	268400011: "the count of an ordered job's attempt is written, and its sync fails",
}

// earlyMeetings holds seeds whose histories lack endOperations. Add none: an entry here changes what an odd seed draws.
var earlyMeetings = map[uint64]string{
	514:    "an export, and the light queues of a topic that RocketMQ has deleted",
	1019:   "a job that retention has moved is released after a crash",
	1377:   "a full disk, and the first move of jobs needs new files",
	2021:   "a skip before the first timer, and jobs that end later",
	2217:   "a full disk, and a compaction log without its units",
	3126:   "a job that is released after a crash has counted its attempt",
	3532:   "an AckIn with puts at MaxDisk, while deletion must move jobs",
	3546:   "a finished timer in the first second of 1970",
	5443:   "why, and a job of a paused group",
	7375:   "a reset, an unrecorded Ack of a retry, and a power cut",
	7892:   "an export with state, and a lost check point that is not restored yet",
	14539:  "an import, and a commit whose prepared message has expired",
	30087:  "two compacted queues, and a disk that the copies of the first one fill",
	36702:  "a reserve that cannot be made, and a look for room",
	48777:  "a reserve that cannot be made at first, and puts that fill the disk at once",
	42622:  "a backup whose only record is damaged, and a member that repairs it",
	43724:  "a backup, and a member whose only record is damaged for a while",
	7634:   "a member whose disk fails during a delivery, and then runs alone",
	3082:   "a damaged record of the catalog, the deletion of an earlier segment, and a cut",
	6200:   "a copy, and a commit whose op message is cut",
	7805:   "a cut that leaves only fillers in a queue, and a full disk that postpones the replay",
	8137:   "a member that fills its disk inside a batch, and a backup",
	8760:   "an import, and a skipped value that was stored in 1970",
	9962:   "a member that fills its disk during a delivery, and then runs alone",
	502820: "why, and a delivered timer without its done list",
	503237: "a full disk during a move of jobs from many segments",
	510026: "why, and a job in a queue that the table of topics lacks",
	520192: "a member that repairs a record on a full disk",
	525607: "a full disk, and the retry copy of an ordered job",
	530426: "convert, and a commit without its op message",
	530537: "ordered jobs of two queues in one retry queue",
	541047: "a cut that empties a queue, and a lost unit",
	542477: "a member that repairs a unit of a dropped queue",

	1000402:  "Close, while the upkeep of jobs writes at MaxDisk",
	1000662:  "a new segment that can be neither reserved nor removed, a clean stop, and a power cut",
	7100276:  "a waiting worker, and a dispatch that stalls inside the batch of a retry",
	7102732:  "a batch with values at MaxDisk, while deletion must move values",
	25120117: "the copies that deletion makes after the last trim fill the disk",
	26780002: "delayed messages fill the disk, and their new queues take the reserve",
	26780160: "reading the groups after a cut keeps failing",
	33321785: "a power cut takes some fillers of a gap, and leaves the plain ones after them",
	38132247: "a member's disk fills between a commit and its op message",
	50250071: "a reset to the end, and a Truncate that fails before it cuts",
	60251225: "a full disk, and more jobs than MaxBytes allows",
	69221086: "an expiry by age, and a member whose segment ends with a damaged record",
	75660058: "the first sync of the log fails at the store's own folder",
	83395943: "damage takes the time of the last record before the clock goes back",
	96560041: "the deletion of a group, and damage to the record that ends an attempt",
	96560477: "messages of 1970 in the write buffer while the clock is corrected",
	96561126: "an export of a deleted compacted topic, one of whose messages a light queue needs",
	96562718: "a cut at the only trailer of a work queue, which has passed trimmed messages",
	97220490: "a query for a compacted message that a repair has skipped",
	97222827: "a query, and a prepared message whose number is the queue offset of a compacted one",
	97224111: "a member whose only rule is a ratio",
	97228458: "a cut and a forced expiry while the bucket is away",

	101040517: "a cut of a parked job, whose older retry belongs to a deleted group",
	101042386: "a cut at the trailer that has started a group at the end",
	101042917: "a cut inside a broken batch, and jobs that end later",
	109981836: "a failed Truncate, and a finished retry that only the group's offset shows",
	109982930: "a backup that has the head of a batch, which the store has skipped, cut short and deleted",
	117770074: "a queue of the store with only a filler, and a cut that empties the log",
	119610289: "CancelTimer cannot read a timer whose topic is deleted",
	119611244: "a redrive in the write buffer, and a power cut",
	126830856: "a cut of the only batch in the log, and no queue with an earlier unit",
	129360360: "a removal of compaction files fails halfway during Close",
	129362959: "two cuts leave a revive queue that ends with fillers",
	129363983: "DropQueue fails to sync its rule, is repeated, and the power goes",
	138050652: "a queue is dropped on a disk that has no room for a checkpoint",
	143092433: "convert, and a store without a queue file",
	145892215: "a commit is lost after its job was copied for a retry",
	145892675: "the lost trailer of an AckIn, beside a retry queue that a cut has emptied",
	148591923: "a group is resumed on a member that could not begin its term",
	150970257: "a full disk whose log is nearly all timers",
	150972149: "a cut at the damaged acknowledgement of a renewed check point",
	156610595: "a failed sync, and an opening that cannot write its pages again",
	156610937: "a skipped record about jobs, and timers that expire before it",
	157761309: "the receipt of an undone attempt, after the clock has gone back",
	157761568: "a restore of a store whose first check point was skipped",
	157763309: "properties that hold a magic number and their own offset by chance",
	157765568: "a power cut takes the filler before a queue's first message, and leaves later files",
	197402478: "an export, and a rollback whose op message is skipped",
	200430497: "a trim on a full disk is the first write after a cut to 0",
	200432359: "Truncate waits while retention deletes",
	200432920: "recovery skips the marks of ordered jobs, and retention follows",
	200436259: "the clock goes back, and the checkpoint's index file expires before a power cut",
	203311427: "the clock goes back, and retention parks a released job",
	209520670: "the unit of a queue's last message ends its file, and fillers follow",
	210202494: "erase gives two keys the same stars after a round",
	215581170: "a read-only store meets the deletion of a compacted queue that has no queue file",
	224760479: "an export sets an offset back over finished jobs",
	193771367: "IfEnd, and a timer that a corrected clock has made due",
	3692:      "many trimmed jobs end on a full disk, while a delayed message holds the oldest segment",
	82832582:  "Stats, while a forced deletion pauses between two segments",
	89760021:  "a cut takes back a round, after a skip has taken the first message of the queue",
	125340192: "a full disk while a compaction log begins a file, and a cut of the record that needed it",
	271852335: "a cut of damage, a full disk that postpones the replay, and a power cut",
	290541669: "a power cut tears the properties of a compacted copy, and a full disk postpones the replay",
	273091096: "MaxBytes, and values that take a third of a segment",
	273092489: "a group is founded after a skip has taken the only message of a dropped queue",
	278990478: "a reset while retention deletes the original of a retry",
	278994247: "a power cut on a full disk that takes all queues",
	278994470: "a cut at a copy that looks like the delivery of an expired message",
	278995326: "a round that fails while it replaces its files, and the next round",
	278995407: "an opening with a lower MaxBytes on a full disk",
	280094231: "a reset and a redrive make two jobs of one message",
	288351047: "MaxBytes deletes young messages, and TopicAge then trims older ones after them",
	2122:      "a cancellation follows the deletion of its topic, and convert moves both",
	4262:      "the marks of a work queue fill a small limit, beside a kept timer",
	276:       "convert meets a kept half message with light queues",
	339:       "a member is asked to compact a topic that has kept messages",
	486:       "MaxBytes refuses puts for a work queue, which starts a round of compaction",
	307170762: "copies that find no room, and trims of other topics that use up their share of the reserve",
	308490052: "a cut of the only timer while the clock shows 1970",
	308492360: "a broken batch, and a group that later passes the gap of a cut",
	323380420: "a topic gains a queue after a work queue has listed it, and a copy follows",
	30000382:  "a copy of a log whose last check point of a job with a key has expired",
	30000484:  "a cut of the whole log, and a group that has read from it",
	30100480:  "an export, and an ordered job whose message was deleted by force",
	91000593:  "convert meets a trimmed message in a backlog that is kept alone",
	92000382:  "a store is over MaxBytes on a full disk, and retention cannot record a running job",
	32501278:  "a skip takes a record of the catalog, and a later recovery cuts a timer",
	32501326:  "a reset to a time ends a job that was redriven after the deletion of its topic",
	32600326:  "an ordered job with a check point runs out of time before its second tick, and the power is cut",
}
