package recovery

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
)

// OnDamage selects what happens when good records follow damage in the log. CutAndKeep and Skip also accept a log
// that has lost its end or several segments.
type OnDamage int

// Values of [OnDamage].
const (
	// Refuse changes nothing and returns an error that describes the damage.
	Refuse OnDamage = iota
	// CutAndKeep ends the log before the damage and saves the rest in lost+found.
	CutAndKeep
	// Skip keeps the good records after the damage. It saves the damaged bytes in lost+found and replaces them with a
	// blank or with rolled-back records of the topic LOST_AND_FOUND, which every reader skips.
	Skip
)

// Parts are the pieces of one store, opened but not recovered. [Start] needs the fields up to Derive, and reads the rest from FS.
//
// Opening a part does not recover it. No part knows enough alone: a queue, for example, cannot tell where the log ends. It also
// lets tools and tests look at a damaged part as it is.
type Parts struct {
	FS         mappedfile.FS
	Log        *commitlog.Log
	Queues     *consumequeue.Table
	Index      *index.Index  // nil: no index is kept
	Tx         *Transactions // nil: the store has no state table
	Derive     *Deriver
	Checkpoint Checkpoint
	Damaged    error // what was wrong with the checkpoint, or nil
	Unclean    bool  // the abort file was there
	Hint       *Hint // nil: none
	// SizeUnsure is true if the segment size comes from a single file, which may have been cut short.
	SizeUnsure bool
	// Progress is set by a store that has loaded its offsets already. With nil, a cut loads them from FS.
	Progress *progress.Tables
}

// Close closes the parts that are not nil, except FS. It records no clean stop, and may be called twice.
func (p *Parts) Close() (err error) {
	if p.Log != nil {
		err = p.Log.Close()
	}
	if p.Queues != nil {
		err = errors.Join(err, p.Queues.Close())
	}
	if p.Index != nil {
		err = errors.Join(err, p.Index.Close())
	}
	if p.Tx != nil && p.Tx.States != nil {
		err = errors.Join(err, p.Tx.States.Close())
	}
	if p.Tx != nil && p.Tx.Redo != nil {
		err = errors.Join(err, p.Tx.Redo.Close())
	}
	return err
}

// Options configure recovery. The zero value works.
type Options struct {
	// OnDamage is the choice when the log is damaged in the middle. Default Refuse.
	OnDamage OnDamage
	// StartAnew drops the queues and the index of a store whose log is empty. By default such a store is refused.
	StartAnew bool
	// VerifyBytes is the least amount at the end of the log that is compared with queues and index, unless this library
	// stopped the store cleanly. Default 1 GiB, and never less than the last segment.
	VerifyBytes int64
	// IndexSafe also considers the checkpoint's index time when choosing where to start. Java: messageIndexSafe.
	IndexSafe bool
	// ReplayMemory limits, in bytes, the cache that saves the replay from decoding records again. Default 128 MiB,
	// enough for about 2 million records. A negative value disables the cache.
	ReplayMemory int64
	// DelayLevels is the messageDelayLevel of the stored messages. Opening is refused if a waiting message contradicts
	// it. Default: the levels in the store's marker, then those that waiting messages show, then the dialect's.
	DelayLevels string
	// Undelete names topics that RocketMQ has deleted. Their queues are rebuilt from the whole log. Opening is refused if such a
	// topic has had messages since.
	Undelete []string
	// Foresee makes [Plan] include the warnings of the replay, as far as they can be predicted.
	Foresee bool
	// Progress is called periodically with the bytes done and the total of the phase "check" or "replay".
	Progress func(phase string, done, total int64)
	// Logger receives the decisions. Default: discard.
	Logger *slog.Logger
}

func (o *Options) withDefaults() Options {
	var c Options
	if o != nil {
		c = *o
	}
	if c.ReplayMemory == 0 {
		c.ReplayMemory = 128 << 20
	}
	if c.VerifyBytes == 0 {
		c.VerifyBytes = 1 << 30
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// queuePlan describes how one queue is changed before the replay.
type queuePlan struct {
	queue     *consumequeue.Queue
	end       int64   // units from here on are cut, or missing
	cut       bool    // the queue is truncated at end
	rebuild   bool    // files are missing, so the cut takes good units too; see planRebuild
	walkedEnd int64   // after the last unit that the replay writes or confirms
	formerEnd int64   // where a rebuilt queue continues, if the log does not show that; otherwise 0
	dangling  []int64 // units that become fillers because the log has no record for them
}

// Decision describes what recovery will do.
type Decision struct {
	Report
	Refused *RefusedError // not nil: opening for writing is refused

	replayFrom    int64
	lastTime      int64
	queues        []queuePlan
	indexFrom     int64        // records from here on go into the index
	indexKeep     int          // number of oldest index files that stay
	indexProof    *index.Proof // where the last kept file is cut; nil leaves it whole
	redoCut       int64        // units of the redo log from this index on are cut
	redoLacks     bool         // the replay adds units to it
	rebuildStates bool         // the state table is rebuilt
	early         bool         // the replay covers records that the checkpoint calls durable
	dropDerived   bool
	folderless    map[string]bool              // topics without a folder of their own, or nil; see claimFolders
	addedUnits    []Change                     // queues that the replay adds to
	recreated     map[names.Queue]int64        // physical offsets at which the queues of recreated topics begin
	deleted       deletedTopics                // see plan_deleted.go
	lacking       map[*consumequeue.Queue]Lost // messages of which only the units are left, see findUnitsPastEnd
	readable      int64                        // offset after the last readable record, even past damage
	lastReadable  int64                        // physical offset of that record
	lostOwn       []Lost                       // see omitBatchRecords
	lacksUnits    int64                        // physical offset of the first record that a queue may lack
	redoUnits     []redolog.Unit               // that the replay adds; only Plan collects them
	lastHead      int64                        // physical offset of the last batch head that the walk saw, even past damage, or -1
	batch         *unfinishedBatch             // ends the log and is cut, or nil
	keep          Beyond                       // the cut bytes that go to lost+found
	keepIfRoom    bool                         // a full disk opens without that copy
	damaged       []damagedRange               // skipped damage
	cutPlan       *cut.Plan                    // nil unless the saved progress may rest on records that go
	staleCatalog  bool                         // the cache of the catalog does
	cutsArchives  bool                         // the compaction logs are cut too
	caches        []*segmentCache              // digests for the replay
}

// Plan decides what opening a store for writing has to do, and changes nothing on disk. An error means that the
// store could not be read; a refusal is part of the decision.
func Plan(ctx context.Context, p *Parts, o *Options) (*Decision, error) {
	d, err := plan(ctx, p, o, false)
	d.omitBatchRecords()
	return d, err
}

// plan implements Plan. If replay is true, the walk caches digests for the replay.
func plan(ctx context.Context, p *Parts, o *Options, replay bool) (*Decision, error) {
	began := time.Now()
	if err := p.loadEnds(); err != nil {
		return &Decision{}, err
	}
	p.Derive.Log, p.Derive.Claimed = p.logShape, p.claimed
	pl := &planner{
		Parts: p, opts: o.withDefaults(), d: &Decision{lastHead: -1}, unindexed: -1, replay: replay, short: p.shortQueues(),
		badBlanks: make(map[int64]bool), ends: make(map[*consumequeue.Queue]int64), fits: make(map[index.Header]bool),
	}
	pl.d.Unclean, pl.d.TruncatedAt, pl.d.LastRecord = p.Unclean, -1, -1
	if err := pl.checkRepairs(); err != nil || pl.d.Refused != nil {
		return pl.d, err
	}
	pl.warnOfNotices()
	pl.warnOfEnds()
	err := pl.decide(ctx)
	if err == nil {
		err = pl.claimFolders()
	}
	if err == nil && pl.d.folderless == nil && pl.touched && pl.contradictsMarker() {
		return pl.believeMarker(ctx)
	}
	if err == nil {
		err = pl.planCutOfState(ctx)
	}
	if err == nil && pl.opts.Foresee && !replay {
		err = pl.predictWarnings(ctx)
	}
	pl.d.Planning = time.Since(began)
	return pl.d, err
}

// logShape returns the current shape of the log. While the first segment exists, a filler may point to the byte before End,
// which must end a record. So if the log ends with a blank, the end of its first record stands in.
func (p *Parts) logShape() ends.LogShape {
	start, end := p.Log.Bounds()
	if start == 0 && end%p.Log.SegmentSize() == 0 {
		if first, err := p.Log.Peek(0); err == nil {
			end = int64(first.Size)
		}
	}
	return ends.LogShape{Start: start, End: end, SegmentSize: p.Log.SegmentSize()}
}

// planner builds a Decision.
type planner struct {
	*Parts
	opts Options
	d    *Decision
	w    *walk
	// replay is true if a replay follows the plan.
	replay bool

	badBlanks map[int64]bool                // see walk
	ends      map[*consumequeue.Queue]int64 // see foundEnd
	durable   int64                         // the units of earlier records survived the stop; see foundEnd
	short     map[string]bool               // see shortQueues
	confirmed map[unitPlace]bool            // see confirmEdges
	fits      map[index.Header]bool         // see indexFits
	unindexed int64                         // first unindexed record before the walk, or -1
	proof     *index.Proof                  // of the index file that resumes at the last checkpoint, or nil
	changed   bool                          // derived files changed since the clean stop, but the log did not
	touched   bool                          // only the times of files speak against the clean stop

	gapsWithUnits int // number of log gaps that queues point into

	cutsAll bool // CutAndKeep cuts at the first record of the log
}

func (p *planner) warnOfNotices() {
	lists := [][]mappedfile.Notice{p.Log.Queue().Notices(), p.Queues.Notices()}
	if p.Index != nil {
		lists = append(lists, p.Index.Notices())
	}
	if p.Tx != nil {
		lists = append(lists, p.Tx.States.Notices(), p.Tx.Redo.Notices())
	}
	for _, list := range lists {
		for _, n := range list {
			p.d.warn(Warning{Kind: n.Kind, File: n.File, From: n.From, To: n.To, Text: n.Text})
		}
	}
	if p.Damaged != nil {
		p.d.warn(Warning{Kind: KindCheckpoint, File: CheckpointFile, Text: p.Damaged.Error()})
	}
}

// decide walks the log and completes the decision.
func (p *planner) decide(ctx context.Context) error {
	p.d.LogStart, _ = p.Log.Bounds()
	if len(p.opts.Undelete) == 0 && p.trusted() {
		p.d.Trusted, p.d.Reason = true, "clean stop of our own"
		p.d.Start, p.d.LogEnd, p.d.LastRecord = p.Hint.LogEnd, p.Hint.LogEnd, p.Hint.LastRecord
		p.d.replayFrom, p.d.indexFrom = p.d.LogEnd, p.d.LogEnd
		for q := range p.Queues.All() {
			_, end := q.Bounds()
			p.d.queues = append(p.d.queues, queuePlan{queue: q, end: end})
		}
		return p.findLost()
	}
	if err := p.loadDeleted(); err != nil {
		return err
	}
	start, reason, err := p.chooseStart()
	if err != nil {
		return err
	}
	if err := p.proveIndex(); err != nil {
		return err
	}
	p.findUnindexed(start)
	p.d.Start, p.d.Reason = start, reason
	beforeBatch, err := p.walkAroundBatch(ctx)
	if err != nil {
		return err
	}
	p.trackWalk()
	p.d.readable, p.d.lastReadable = max(p.w.end, p.w.beyond.End), max(p.w.last, p.w.beyond.Last)
	p.d.lastHead = max(p.w.head, p.w.headPastEnd)
	err = p.checkEnd()
	if err == nil && p.d.Refused == nil && beforeBatch != nil {
		err = p.planBatchCut(beforeBatch)
	}
	if err == nil && p.d.Refused == nil {
		err = p.planDerived()
	}
	if err != nil {
		return err
	}
	p.refuseRenamedSegment()
	return p.refuseUnnamedFolders()
}

// walkEnough walks from the decision's start, which it moves back each time a structure needs older records.
func (p *planner) walkEnough(ctx context.Context) error {
	for {
		if err := p.walkFrom(ctx, p.d.Start); err != nil {
			return err
		}
		if p.markBlanks() {
			continue
		}
		p.findRecreated()
		if p.reviseDeleted() {
			continue
		}
		need, why, err := p.requiredStart(ctx, p.d.Start)
		if err != nil || need >= p.d.Start {
			return err
		}
		p.d.Start, p.d.Reason, p.d.early = need, why, true
	}
}

// trackWalk copies the results of the walk into the decision.
func (p *planner) trackWalk() {
	p.d.damaged, p.d.caches = p.w.damaged, p.w.caches
	p.d.Records, p.d.Bytes, p.d.Gaps = p.w.records, p.w.bytes, p.w.gaps
	p.d.LogEnd, p.d.lastTime, p.d.LastRecord, p.d.replayFrom = p.w.end, p.w.lastTime, p.w.last, p.d.Start
}

// walkFrom replaces the planner's walk with one that begins at start.
func (p *planner) walkFrom(ctx context.Context, start int64) error {
	p.confirmed = nil
	if p.Unclean {
		p.durable = min(start, p.checkpointed())
		clear(p.ends)
	}
	p.w = newWalk(p.Log, p.Derive)
	p.w.offsetTaken, p.w.skip, p.w.unclean = p.offsetTaken, p.opts.OnDamage == Skip, p.Unclean
	p.w.deletions = p.d.deleted.rules
	p.w.badBlanks, p.w.zeros, p.w.ownEnd = p.badBlanks, p.zeroRules(), p.ownEnd()
	if p.d.batch != nil {
		p.w.limit = p.d.batch.Start
	}
	if p.Index != nil {
		p.w.index = p.indexFiles()
	}
	if p.replay && p.Tx == nil { // the state table needs more than digests
		p.w.budget = newCacheBudget(p.Index, p.opts.ReplayMemory)
	}
	total := p.bytesFrom(start)
	if p.opts.Progress != nil {
		p.w.progress = func(done int64) { p.opts.Progress("check", done, total) }
	}
	if p.Tx != nil {
		p.w.redo = newRedoCheck(p.Tx.Redo, p.Log, start, p.gaps())
		p.w.redo.collect = !p.replay
	}
	err := p.w.run(ctx, start)
	if p.w.redo != nil {
		p.w.redo.acceptGaps(p.w.end)
		p.w.redo.stop()
	}
	return err
}

// bytesFrom returns the length of the log from start on.
func (p *planner) bytesFrom(start int64) int64 {
	_, end := p.Log.Bounds()
	return end - start
}

// planDerived decides about queues, index and transactions.
func (p *planner) planDerived() error {
	p.planDeleted()
	if p.d.Refused != nil {
		return nil
	}
	p.warnOfRecreated()
	p.warnOfOtherEngine()
	if err := p.planQueues(); err != nil {
		return err
	}
	p.trackAddedUnits()
	p.warnOfGuessedLevels()
	p.planIndex()
	if err := p.planTransactions(); err != nil {
		return err
	}
	p.reportMissing()
	if err := p.findLost(); err != nil {
		return err
	}
	p.refuseSeveralGaps()
	p.keepPlaceOfDamage()
	return p.keepPlaceOfHead()
}

// predictWarnings adds the replay's predictable warnings: unsafe topic names and those of a state table rebuild. Wrong
// units, duplicate offsets and gaps show only in the replay itself.
func (p *planner) predictWarnings(ctx context.Context) error {
	if p.d.Refused != nil || p.d.Trusted || p.d.dropDerived || p.w == nil {
		return nil
	}
	for _, k := range p.w.sortedQueues() {
		if err := consumequeue.CheckName(k.Topic, k.ID); err != nil {
			p.d.warn(Warning{Kind: KindUnsafeTopic, File: CommitLogDir, Offset: p.w.queues[k].firstPhysical, Text: err.Error()})
		}
	}
	if p.Tx == nil || !p.d.rebuildStates {
		return nil
	}
	first, end := p.Tx.Redo.Bounds()
	rows, err := foldRedo(ctx, p.Log, p.plannedEvents(p.d, first), int(end-first), p.d.warn)
	assignNumbers(rows, p.Tx.States.SegmentSize(), p.d.warn)
	return err
}

// plannedEvents yields the units that the redo log will hold after the replay.
func (p *Parts) plannedEvents(d *Decision, first int64) iter.Seq2[redolog.Entry, error] {
	return func(yield func(redolog.Entry, error) bool) {
		for e, err := range p.Tx.Redo.Replay(first) {
			if e.Index >= d.redoCut || errors.Is(err, mappedfile.ErrCorrupt) {
				break
			}
			if !yield(e, err) {
				return
			}
		}
		for i, u := range d.redoUnits {
			if !yield(redolog.Entry{Index: d.redoCut + int64(i), Unit: u}, nil) {
				return
			}
		}
	}
}
