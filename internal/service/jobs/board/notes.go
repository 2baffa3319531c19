package board

import "github.com/rocketstore/rocketstore/internal/state/pops"

// Few jobs have a renewal. So the board keeps those in a map, which leaves a job small.

// Position is the place of a message in a group's queues.
type Position struct {
	pops.QueueKey
	Offset int64
}

// Position returns the place of the job's record.
func (j *Job) Position() Position { return Position{j.Queue.QueueKey, j.Offset} }

// forgetJob drops the error of a job that has ended, and wakes those who wait for it.
func (b *Board) forgetJob(j *Job) {
	b.AnnounceEnd(j.Position())
	j.LastError = ""
}

// KeepRenewed has a job's deadline moved while its holder lives. That exists only in memory.
func (b *Board) KeepRenewed(j *Job) {
	if b.Renewed == nil {
		b.Renewed = map[*Job]struct{}{}
	}
	b.Renewed[j] = struct{}{}
}

// EndRenewal undoes KeepRenewed.
func (b *Board) EndRenewal(j *Job) {
	if j.IsRenewed() {
		j.Taker = &Taker{AttemptID: j.Taker.AttemptID}
	}
	delete(b.Renewed, j)
	if len(b.Renewed) == 0 {
		b.Renewed = nil
	}
}
