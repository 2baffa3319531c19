package recovery

// logPlanner decides where the log ends, and what goes with the records that are cut. plan_log_end.go has its table.
type logPlanner struct {
	*planning
	queues *queuePlanner // each unit is evidence that the log has had a record

	badBlanks map[int64]bool // see walk
	changed   bool           // derived files changed since the clean stop, but the log did not
	touched   bool           // only the times of files speak against the clean stop
	cutsAll   bool           // CutAndKeep cuts at the first record of the log
}

// prepareWalk tells a new walk what counts as damage, and where to stop.
func (p *logPlanner) prepareWalk() {
	p.w.skip, p.w.unclean = p.opts.OnDamage == Skip, p.Unclean
	p.w.badBlanks, p.w.zeros = p.badBlanks, p.zeroRules()
	if p.Hint != nil {
		p.w.ownEnd, p.w.wroteLast = p.Hint.Dispatched, p.Unclean && p.Hint.LogEnd < 0
	}
	if p.d.batch != nil {
		p.w.limit = p.d.batch.Start
	}
}

// planTrusted ends the log where the marker says.
func (p *logPlanner) planTrusted() {
	p.d.Trusted, p.d.Reason = true, "clean stop of our own"
	p.d.Start, p.d.LogEnd, p.d.LastRecord = p.Hint.LogEnd, p.Hint.LogEnd, p.Hint.LastRecord
	p.d.replayFrom, p.d.indexFrom = p.d.LogEnd, p.d.LogEnd
}

// planEnd ends the log, or refuses it. beforeBatch is the walk that stops at an unfinished batch, or nil.
func (p *logPlanner) planEnd(beforeBatch *walk) error {
	p.trackWalk()
	p.d.readable, p.d.lastReadable = max(p.w.end, p.w.beyond.End), max(p.w.last, p.w.beyond.Last)
	p.d.lastHead = max(p.w.head, p.w.headPastEnd)
	err := p.checkEnd()
	if err != nil || p.d.Refused != nil || beforeBatch == nil {
		return err
	}
	return p.planBatchCut(beforeBatch)
}

// trackWalk copies the results of the walk into the decision.
func (p *logPlanner) trackWalk() {
	p.d.damaged, p.d.caches = p.w.damaged, p.w.caches
	p.d.Records, p.d.Bytes = p.w.records, p.w.bytes
	p.d.LogEnd, p.d.lastTime, p.d.LastRecord, p.d.replayFrom = p.w.end, p.w.lastTime, p.w.last, p.d.Start
}
