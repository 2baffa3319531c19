package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Plan decides what opening a store for writing has to do, and changes nothing on disk. An error means that the
// store could not be read; a refusal is part of the decision.
func Plan(ctx context.Context, p *Parts, o *Options) (*Decision, error) {
	d, err := plan(ctx, p, o, false)
	d.omitBatchRecords()
	return d, err
}

// plan implements Plan. If replay is true, the walk caches digests for the replay.
func plan(ctx context.Context, parts *Parts, o *Options, replay bool) (*Decision, error) {
	began := time.Now()
	if err := parts.loadEnds(); err != nil {
		return &Decision{}, err
	}
	parts.Derive.Log, parts.Derive.Claimed = parts.logShape, parts.claimed
	p := newPlanner(parts, o, replay)
	if err := p.checkRepairs(); err != nil || p.d.Refused != nil {
		return p.d, err
	}
	p.warnOfNotices()
	p.queues.warnOfEnds()
	err := p.decide(ctx)
	if err == nil {
		err = p.queues.claimFolders()
	}
	if err == nil && p.d.folderless == nil && p.log.touched && p.log.contradictsMarker() {
		return p.believeMarker(ctx)
	}
	if err == nil {
		err = p.log.planCutOfState(ctx)
	}
	if err == nil && p.opts.Foresee && !replay {
		err = p.predictWarnings(ctx)
	}
	p.d.Planning = time.Since(began)
	return p.d, err
}

// planning is what the three planners share: the store, the walk that they examine, and the decision that they fill in.
type planning struct {
	*Parts
	opts   Options
	replay bool  // a replay follows the plan
	w      *walk // the latest one; nil after a trusted stop
	d      *Decision
}

// planner builds a Decision. It walks the log, and asks the three planners in the order that the package comment gives.
type planner struct {
	*planning
	log    *logPlanner
	queues *queuePlanner
	index  *indexPlanner
}

func newPlanner(parts *Parts, o *Options, replay bool) *planner {
	d := &Decision{Unclean: parts.Unclean, TruncatedAt: -1, LastRecord: -1, lastHead: -1}
	shared := &planning{Parts: parts, opts: o.withDefaults(), replay: replay, d: d}
	queues := &queuePlanner{planning: shared, ends: make(map[*consumequeue.Queue]int64), short: parts.shortQueues()}
	return &planner{
		planning: shared,
		log:      &logPlanner{planning: shared, queues: queues, badBlanks: make(map[int64]bool)},
		queues:   queues,
		index:    &indexPlanner{planning: shared, fits: make(map[index.Header]bool), unindexed: -1},
	}
}

// decide walks the log, finds its end, and plans the derived files.
func (p *planner) decide(ctx context.Context) error {
	p.d.LogStart, _ = p.Log.Bounds()
	p.d.Gaps = gapsOf(p.Log)
	if len(p.opts.Undelete) == 0 && p.log.trusted() {
		p.log.planTrusted()
		return p.queues.planTrusted()
	}
	if err := p.queues.loadDeleted(); err != nil {
		return err
	}
	p.d.Start, p.d.Reason = p.log.chooseStart()
	p.d.early = p.log.changed // after an interruption, the next opening must compare the whole log too
	if err := p.index.proveIndex(); err != nil {
		return err
	}
	p.index.findUnindexed(p.d.Start)
	beforeBatch, err := p.walkAroundBatch(ctx)
	if err == nil {
		err = p.log.planEnd(beforeBatch)
	}
	if err == nil && p.d.Refused == nil {
		err = p.planDerived()
	}
	if err != nil {
		return err
	}
	p.log.refuseRenamedSegment()
	return p.log.refuseUnnamedFolders()
}

// planDerived decides about queues, index and transactions. The log has the last word, because it depends on what they have lost.
func (p *planner) planDerived() error {
	p.queues.planDeleted()
	if p.d.Refused != nil {
		return nil
	}
	p.queues.warnOfRecreated()
	p.index.warnOfOtherEngine()
	if err := p.queues.planQueues(); err != nil {
		return err
	}
	p.index.planIndex()
	if err := p.index.planTransactions(); err != nil {
		return err
	}
	p.queues.reportMissing()
	gapsWithUnits, err := p.queues.findLost()
	if err != nil {
		return err
	}
	p.log.refuseSeveralGaps(gapsWithUnits)
	p.log.keepPlaceOfDamage()
	p.d.mayLoseJobs = p.queues.skipMayLoseJobs()
	return p.log.keepPlaceOfHead()
}

// predictWarnings adds the warnings and the losses of the replay, as far as they can be predicted.
func (p *planner) predictWarnings(ctx context.Context) error {
	if p.d.Refused != nil || p.d.Trusted || p.d.dropDerived || p.w == nil {
		return nil
	}
	p.queues.predictWarnings()
	p.queues.predictLost()
	return p.index.predictWarnings(ctx)
}

// believeMarker plans again without regard to file times. A refusal becomes a warning.
func (p *planner) believeMarker(ctx context.Context) (*Decision, error) {
	parts, positions := *p.Parts, *p.Hint
	positions.Saved = time.Time{}
	parts.Hint = &positions
	d, err := Plan(ctx, &parts, &p.opts)
	if r := p.d.Refused; r != nil {
		d.warn(Warning{
			Kind: r.Kind, File: r.File, Offset: r.Offset,
			Text: `left as it is, because the store ends as it did at its clean stop; run "storectl check DIR"`,
		})
	}
	return d, err
}

// checkRepairs keeps writers out while a repair is half done, because it could be neither finished nor undone afterwards.
// If that has happened already, it only warns.
func (p *planner) checkRepairs() error {
	for _, dir := range derive.UnfinishedRepairs(p.FS) {
		sign, err := derive.Overtaken(p.FS, dir)
		switch {
		case err != nil && !errors.Is(err, mappedfile.ErrCorrupt):
			return err
		case sign != "":
			p.d.warn(Warning{Kind: kinds.HalfRepaired, File: dir, Text: "the store is only partly repaired, and " + sign +
				" since; move this folder out of the store, and check the store again"})
		case p.replay || p.opts.Foresee:
			p.d.Refused = refuse(kinds.HalfRepaired, dir, 0, "the store is only partly repaired; nothing was changed: %v", remedy.Remedy{Action: remedy.FinishRepair})
		default:
			p.d.warn(Warning{Kind: kinds.HalfRepaired, File: dir, Text: "the store is only partly repaired: " + remedy.Remedy{Action: remedy.FinishRepair}.TextFor(remedy.Store{})})
		}
	}
	return nil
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
		p.d.warn(Warning{Kind: kinds.Checkpoint, File: derive.CheckpointFile, Text: p.Damaged.Error()})
	}
}
