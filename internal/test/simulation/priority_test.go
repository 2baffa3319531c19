package simulation

// usesPriorities reports whether the unordered crews of a history take the highest queue first.
func usesPriorities(seed uint64) bool { return seed%13 == 8 }

// checkPriority fails if a job overtakes a new message of a higher queue, which was stored before a physical offset.
func (w *world) checkPriority(c *crew, j *job, before int64) {
	if !c.ranks || !w.unharmed() || w.opts.Retention.Every > 0 { // a queue waits while retention deletes its next message
		return
	}
	for _, e := range w.model.jobsOf(c) {
		if e.QueueID > j.QueueID && e.PhysicalOffset < before && !e.touched() && e.isPending() && !e.erratic() {
			fail("the job #%d of %s overtakes #%d, which has a higher priority", j.Flag, c.name, e.Flag)
		}
	}
}
