package recovery

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// # Finding the end of the log
//
// A segment has its full length from the start, so the length of a file does not show where the log ends. The walk reads
// records until it meets zeros or invalid bytes. That place may be the true end, a write that a crash has interrupted, or
// damage among acknowledged messages. The bytes can be the same in each case, so the decision needs other evidence too.
//
// The marker (config/rocketstore.json) has the positions of our last checkpoint or clean stop. If the files are exactly as a clean
// stop has left them (trusted), it names the end, and there is no walk. Otherwise the walk starts as late as the checkpoint and the
// queues allow (plan_log_start.go). So by default it does not see older damage. The queues are evidence too: each of their units
// points to a record. Options.OnDamage is Refuse by default, so cutAndKeep and acceptsLoss are false unless the caller chooses.
//
// # Invariants
//
//   - Deciding changes no file, so a refusal leaves the store as it was.
//   - Good records are cut only by the caller's choice, after a power cut that explains the damage, or with an unfinished batch.
//   - Good records that follow damage are copied to lost+found before the cut. Without room for the copy, opening fails. Only an
//     unfinished batch is cut all the same.
//   - Records before Hint.Dispatched were durable at our last checkpoint, so no crash explains damage there.
//
// # The table
//
// checkEnd asks two questions, and asks the second only if the store is not refused by then. For each question, the first row
// whose observations all hold decides. A ! negates. Type observations defines the words, decide finds the row, and planCase
// enters its decision into the plan. To save is to copy the cut bytes to lost+found. To report is to list the messages as lost.
//
//	row                 observations                                     decision
//
//	What follows the last good record?
//	cleanEnd            !invalid                                         end here, and erase any later bytes
//	tornTail            !recordsFollow                                   cut: KindTornTail
//	lostPages           unwrittenSector unsynced restarted               cut and save: KindLostPages
//	scatteredBatch      withinBatch                                      cut and save, with the batch: KindUnfinishedBatch
//	cutByChoice         cutAndKeep                                       cut and save: KindCut
//	refusedDamage       otherwise                                        refuse: KindDamage
//
//	What does the log lack?
//	emptyAfterPowerCut  empty unsynced restarted                         cut all units: no record was known to be durable
//	newStore            empty !hadRecords                                nothing
//	startedAnew         empty startAnew                                  drop the queues and the index: KindEmptyLog
//	cutFromStart        empty cutAndKeep recordsFollow                   report all units past the end: KindMissing
//	refusedEmpty        empty                                            refuse: KindEmptyLog
//	liveWriter          writerWentOn                                     report no loss: the units past the end are new
//	refusedPart         unclean unitsPastFiles !restarted !acceptsLoss   refuse, as the rest may lie elsewhere: KindPartOfLog
//	damagedLastRecord   unclean lastHasUnit cannotBeTorn                 cut it, save it if there is room, report it: KindMissing
//	tornLastRecord      unclean lastHasUnit                              it was never stored; report only a queue that lacks more
//	endAfterCrash       unclean                                          report any units past the end: KindMissing
//	endAfterCleanStop   !wasLonger                                       cut any units past the end, as stale: KindStaleUnits
//	lossByChoice        acceptsLoss !sizeUnsure                          save any later bytes, report units past the end: KindMissing
//	refusedMissing      otherwise                                        refuse: KindMissing
//
// The walk has settled some things before the table applies:
//
//   - With [Skip], it has stepped over each damaged range that good records follow (skipDamage). A record without a message will
//     replace it, or a blank, which is the mark for the unused end of a segment.
//   - It has told legal zeros in properties from a torn record (zeroRules), and a blank from damage that looks like one (scanAfterBlank).
//   - It has told good records after the end from stale ones, which an earlier cut has left (countPastEnd). A record is stale if it
//     repeats a queue offset. Where RocketMQ may have written last, an earlier store time than the last good record's counts too, unless
//     the record continues a damaged one. A clock that has gone back can mislead that test, so the records that only it calls stale are
//     saved (keepOlder). All stale records get a warning.
//
// Later steps cut an unfinished batch (planBatchCut), and deal with missing segments (findLost, refuseSeveralGaps).
//
// # An example
//
// The log has 60 records of 200 bytes, and ends at 12,000. The last checkpoint covered it up to 4,000. Then the power fails.
// Pages reach the disk in any order, and the one from 4,096 to 8,192 never did. The walk stops at 4,000, because the rest of
// that record is zeros. It finds 19 good records from 8,200 on. This is lostPages: the log ends at 4,000, and the bytes after
// that go to lost+found. Two other histories leave the same bytes, and both are refusedDamage. If the checkpoint covered 12,000,
// the page was once on the disk. If the system has not restarted, the page cache would still hold the page.
//
// # Why not always cut?
//
// The simple rule ends the log at the first invalid record. That is right for a torn tail. But in the example, one flipped bit
// in the record at 4,000 would then take 39 sound messages with it, although they were acknowledged and durable. The opposite
// rule refuses whenever good records follow. Then an ordinary power cut could keep a store closed until an operator comes.

// observations holds the facts that decide about the end of the log. "The end" is the place where the walk has stopped.
type observations struct {
	// The last stop, and the caller's options.
	unclean     bool // the abort file was there
	unsynced    bool // the stop was unclean, and the marker shows that no checkpoint covered the bytes after the end
	restarted   bool // there is a marker, and it does not show the present boot; so there may have been a power cut
	cutAndKeep  bool // OnDamage is CutAndKeep
	acceptsLoss bool // OnDamage is CutAndKeep or Skip
	startAnew   bool // Options.StartAnew

	// The bytes after the end.
	invalid         bool // they are an invalid record, a false blank, or zeros that good records follow
	recordsFollow   bool // good records come later; stale ones from an earlier cut do not count
	unwrittenSector bool // before the next good record, a sector ends with zeros, as if never written; a body can look so too
	withinBatch     bool // all those good records belong to the unfinished batch that ends the log

	// What points past the end. observeLoss sets only those that can matter.
	empty          bool // the log has no record before the end
	hadRecords     bool // a queue, the index, the marker or the checkpoint shows that there were some
	writerWentOn   bool // this is a dry run beside a live writer, which has appended what the units past the end point to
	unitsPastFiles bool // units point even past the last segment
	lastHasUnit    bool // a unit points to an unreadable record at the end, and CutAndKeep is not cutting good records after it
	cannotBeTorn   bool // a checkpoint covered that record, or the boot is the same: a unit is written after its record
	wasLonger      bool // marker, queues, index or checkpoint show that the log was longer at the clean stop
	sizeUnsure     bool // the data reaches the end of the only file that shows the segment size, so the file may be cut short

	// The evidence, for warnings and refusals.
	damage    *mappedfile.CorruptError // of invalid
	witness   string                   // of hadRecords: a file or a folder
	pastFiles *consumequeue.Queue      // of unitsPastFiles
	expecting []*consumequeue.Queue    // of lastHasUnit
	whyLonger string                   // of wasLonger
}

// endQuestion names one half of the table.
type endQuestion int

const (
	whatFollows endQuestion = iota
	whatIsLacking
)

// endCase names one row of the table.
type endCase int

const (
	cleanEnd endCase = iota
	tornTail
	lostPages
	scatteredBatch
	cutByChoice
	refusedDamage

	emptyAfterPowerCut
	newStore
	startedAnew
	cutFromStart
	refusedEmpty
	liveWriter
	refusedPart
	damagedLastRecord
	tornLastRecord
	endAfterCrash
	endAfterCleanStop
	lossByChoice
	refusedMissing
)

// decide returns the row of the table that answers a question. A test compares it with the table above.
func (o *observations) decide(q endQuestion) endCase {
	if q == whatFollows {
		switch {
		case !o.invalid:
			return cleanEnd
		case !o.recordsFollow:
			return tornTail
		case o.unwrittenSector && o.unsynced && o.restarted:
			return lostPages
		case o.withinBatch:
			return scatteredBatch
		case o.cutAndKeep:
			return cutByChoice
		default:
			return refusedDamage
		}
	}
	switch {
	case o.empty && o.unsynced && o.restarted:
		return emptyAfterPowerCut
	case o.empty && !o.hadRecords:
		return newStore
	case o.empty && o.startAnew:
		return startedAnew
	case o.empty && o.cutAndKeep && o.recordsFollow:
		return cutFromStart
	case o.empty:
		return refusedEmpty
	case o.writerWentOn:
		return liveWriter
	case o.unclean && o.unitsPastFiles && !o.restarted && !o.acceptsLoss:
		return refusedPart
	case o.unclean && o.lastHasUnit && o.cannotBeTorn:
		return damagedLastRecord
	case o.unclean && o.lastHasUnit:
		return tornLastRecord
	case o.unclean:
		return endAfterCrash
	case !o.wasLonger:
		return endAfterCleanStop
	case o.acceptsLoss && !o.sizeUnsure:
		return lossByChoice
	default:
		return refusedMissing
	}
}

// checkEnd applies the table to the result of the walk.
func (p *logPlanner) checkEnd() error {
	if w := p.w; w.beyond.NotZero {
		p.d.TruncatedAt, p.d.CutBytes = w.end, w.beyond.End-w.end
	}
	o, err := p.observeEnd()
	if err != nil {
		return err
	}
	p.planCase(o.decide(whatFollows), o)

	p.warnOfSkipped()
	p.warnOfStale(o)
	p.keepMisnamed()
	p.warnOfHidden()
	p.warnOfZeros()
	p.queues.checkQueueFolders()
	if p.d.Refused != nil {
		return nil
	}

	if err := p.observeLoss(o); err != nil {
		return err
	}
	p.planCase(o.decide(whatIsLacking), o)
	p.keepOlder()
	return nil
}

// observeEnd gathers the observations about the last stop, the options, and the bytes after the end.
func (p *logPlanner) observeEnd() (o *observations, err error) {
	o = &observations{
		unclean:       p.Unclean,
		unsynced:      p.Unclean && p.Hint != nil && p.w.end >= p.Hint.Dispatched,
		restarted:     p.Hint != nil && !p.Hint.SameBoot,
		cutAndKeep:    p.opts.OnDamage == CutAndKeep,
		acceptsLoss:   p.opts.OnDamage != Refuse,
		startAnew:     p.opts.StartAnew,
		recordsFollow: p.w.beyond.Records > 0,
		withinBatch:   p.d.batch != nil && p.d.batch.scattered,
	}
	o.damage, o.invalid = errors.AsType[*mappedfile.CorruptError](p.w.stop)
	if o.invalid && o.recordsFollow {
		o.unwrittenSector, err = p.endsAtUnwrittenSector()
	}
	return o, err
}

// observeLoss adds the observations about what points past the end. It moves the ends of the queues in memory. So it must not
// run for a store that is refused already, whose readers see the queues as they are.
func (p *logPlanner) observeLoss(o *observations) error {
	o.empty = p.w.last < 0 && p.w.end == p.d.LogStart
	if o.empty {
		o.witness = p.witnessOfRecords()
		o.hadRecords = o.witness != ""
		if o.decide(whatIsLacking) == cutFromStart {
			return p.queues.findUnitsPastEnd()
		}
		return nil
	}
	if err := p.queues.findUnitsPastEnd(); err != nil {
		return err
	}
	o.writerWentOn = len(p.d.lacking) > 0 && !p.replay && p.writerWentOn()
	if !o.unclean {
		o.whyLonger = p.longerLogEvidence()
		o.wasLonger = o.whyLonger != ""
		o.sizeUnsure = o.wasLonger && p.SizeUnsure && p.w.last >= 0 && p.endsWithFile()
		return nil
	}
	o.pastFiles = p.queuePastFiles()
	o.unitsPastFiles = o.pastFiles != nil
	cutsGoodRecords := o.cutAndKeep && o.recordsFollow
	if p.w.beyond.NotZero && !cutsGoodRecords {
		o.expecting = p.queuesExpectingRecord()
	}
	o.lastHasUnit = len(o.expecting) > 0
	sameBoot := p.Hint != nil && p.Hint.SameBoot
	o.cannotBeTorn = sameBoot || p.endWasDurable()
	return nil
}

// endsAtUnwrittenSector reports whether the damage at the end of the walk looks like a sector that was not written.
func (p *logPlanner) endsAtUnwrittenSector() (bool, error) {
	size := p.Log.SegmentSize()
	start := p.w.end - p.w.end%size
	found := false
	err := readSegment(p.Log, start, func(_ string, b []byte) error {
		found = derive.HasUnwrittenSector(b[p.w.end-start:], p.w.end-start, p.w.beyond.First-start, int64(len(b)))
		return nil
	})
	return found, err
}

// endWasDurable reports whether a checkpoint covered the record at the end of the walk.
func (p *logPlanner) endWasDurable() bool {
	if p.Hint != nil {
		return p.w.end < p.Hint.Dispatched
	}
	return p.w.last >= 0 && p.Checkpoint.Physic > p.w.lastTime
}
