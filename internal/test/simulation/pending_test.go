package simulation

import (
	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// checkPending compares the timers that the verb pending lists in a closed store with those of the model, and its jobs with
// the other counts.
func (w *world) checkPending(d *read.Dir) {
	listed, jobs := map[*sent]int{}, 0
	for it, err := range pending.List(w.ctx, d, pending.Query{}, func(finding.Finding) {}) {
		check(err)
		if isTimer(&it.Record.Record) { // one for the topic of a group has another kind
			listed[w.model.sent[it.Record.Flag]]++
		} else if it.Kind == pending.Unacknowledged {
			jobs++
		}
	}
	store := must(rocketstore.Open("", &rocketstore.Options{FS: w.disk.power, ReadOnly: true}))
	open, popped := store.Stats().Jobs, len(must(timers.ReadWaiting(w.ctx, d)).Popped)
	check(store.Close(w.ctx))
	if jobs != popped || int64(jobs) != open {
		fail("pending lists %d jobs, convert counts %d, and the store %d", jobs, popped, open)
	}
	for _, t := range w.model.timers() {
		want := 0
		if t.end == nil {
			want = 1
		}
		if !t.excused && listed[t.sent] != want {
			fail("pending lists %v %d times, want %d", t, listed[t.sent], want)
		}
	}
}
