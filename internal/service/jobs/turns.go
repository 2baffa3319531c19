package jobs

// A round hands out a queue's waiting jobs before its unread messages. But a job that its worker keeps giving back is always waiting,
// and with one worker nothing else would ever start. So such jobs and the others take turns: after a round that has handed out a
// returned job, the next round looks at all else first. It takes returned jobs only if it still has room then.
//
// For example, a worker releases A each time, and 1 and 2 are unread. It gets A, A, 1, A, 2, A.

// collectInTurns finds the jobs of a round.
func (r *round) collectInTurns() {
	r.yields = r.tookReturned && r.order != InRuns // RocketMQ's ordered pop continues at the failed message
	r.tookReturned = false
	r.collectOnce()
	if r.yielded {
		r.yields, r.yielded = false, false
		r.collectOnce()
	}
}

func (r *round) collectOnce() {
	if r.order == Unordered && r.lot < r.Priority.Factor {
		r.collectByPriority()
	} else {
		r.collect()
	}
}

// yieldsAt reports whether the round leaves a queue's waiting jobs for later, because the next one is a returned job.
func (r *round) yieldsAt(j *job) bool {
	yields := r.yields && j.isReturned()
	r.yielded = r.yielded || yields
	return yields
}
