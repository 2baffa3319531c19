package simulation

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// operatorOperations are the changes of "storectl pending", which name records.
func operatorOperations() []operation {
	return []operation{
		{"cancel chosen records", 8, (*world).cancelChosen},
		{"retry a chosen letter", 8, (*world).retryChosen},
		{"end a given-up transaction", 8, (*world).endGivenUp},
		{"change chosen records into a fault", 4, func(w *world) {
			w.arm(pick(w, alive, alive, killed, powerCut))
			pick(w, w.cancelChosen, w.retryChosen, w.endGivenUp)()
		}},
	}
}

// changeChosen returns ErrNotFound if it has changed none of the targets.
func (w *world) changeChosen(verb string, targets ...pendingadmin.Target) error {
	results, err := pendingadmin.Run(w.ctx, (*assembly.Store)(w.store), &pendingadmin.Request{Verb: verb, Targets: targets})
	w.say("%s %v: %v", verb, targets, results)
	if err != nil {
		return err
	}
	err = rocketstore.ErrNotFound
	for _, r := range results {
		if r.Status == pendingadmin.Failed {
			return errors.New(r.Error)
		}
		if r.Status == pendingadmin.Done {
			err = nil
		}
	}
	return err
}

func letterTarget(c *crew, letter *record) pendingadmin.Target {
	t := pendingadmin.TargetOf(letter)
	t.Group = c.name
	return t
}

// cancelChosen names all records that a job has had. The group may be closed by then.
func (w *world) cancelChosen() {
	c, j, ok := w.drawJob()
	if !ok || w.mayLackRoomForHistory(j) {
		return
	}
	if w.oneIn(3) {
		w.closeQueue()
		w.settle()
	}
	targets := []pendingadmin.Target{pendingadmin.JobTarget(j.record, c.name)}
	for _, r := range w.model.log {
		switch topic := string(r.Topic); {
		case r.Flag != j.Flag:
		case topic == names.DeadLetterPrefix+c.name:
			targets = append(targets, letterTarget(c, r))
		case strings.HasPrefix(topic, names.RetryPrefix+c.name+"_"):
			targets = append(targets, pendingadmin.JobTarget(r, c.name))
		}
	}
	w.cancelWith(c, j, func() error { return w.changeChosen(pendingadmin.Cancel, targets...) })
}

// retryChosen retries a dead letter twice. The model refuses a second copy.
func (w *world) retryChosen() {
	c, _, ok := w.drawCrew()
	if !ok || len(w.model.lettersOf(c)) == 0 {
		return
	}
	letter := pick(w, w.model.lettersOf(c)...)
	i := slices.IndexFunc(w.model.jobsOf(c), func(j *job) bool { return j.Flag == letter.Flag })
	if i < 0 || w.mayLackRoomForHistory(w.model.jobsOf(c)[i]) {
		return
	}
	for range 2 {
		done := w.changeGroup(c, "RetryNow", groupChange{kind: popstate.MarkLetterRedriven}, func() error {
			if err := w.changeChosen(pendingadmin.Retry, letterTarget(c, letter)); !errors.Is(err, rocketstore.ErrNotFound) {
				return err
			}
			return nil
		})
		if !done {
			return
		}
		if w.unharmed() && !w.inDeletion() && slices.Contains(w.model.lettersOf(c), letter) {
			fail("the dead letter #%d of %s stays after its retry", letter.Flag, c.name)
		}
	}
}

// givenUp returns the records of the given-up transactions, also of those that have ended since.
func (m *model) givenUp() []*record {
	return slices.DeleteFunc(slices.Clone(m.log), func(r *record) bool {
		return string(r.Topic) != names.GiveUpTopic || r.PhysicalOffset < m.start
	})
}

// endGivenUp ends a transaction twice, as its producer would have. The model refuses a second end.
func (w *world) endGivenUp() {
	if checks := w.opts.Checks; len(w.model.givenUp()) == 0 && checks.Max > 0 {
		w.put(w.drawMessage(prepared))
		for range checks.Max + 2 {
			w.sleep(checks.Every + time.Second)
		}
	}
	w.sync()
	if len(w.model.givenUp()) == 0 {
		return
	}
	r := pick(w, w.model.givenUp()...)
	verb, sent := pendingadmin.Rollback, w.model.sent[r.Flag]
	if commits(r.Flag) {
		verb = pendingadmin.Commit
	}
	sent.ended = true
	for range 2 {
		err := w.changeChosen(verb, pendingadmin.TargetOf(r))
		w.observe()
		mayBeRefused := r.PhysicalOffset < w.model.start || w.disk.space().inLife != plenty || w.opts.Retention.MaxDisk > 0 // an error in a result has no type
		if err != nil && mayBeRefused || !errors.Is(err, rocketstore.ErrNotFound) && !w.ok("EndTransaction", err) {
			return
		}
		w.settle()
		hasEnded := slices.ContainsFunc(w.model.log, func(later *record) bool {
			return later.Flag == r.Flag && later.PhysicalOffset > r.PhysicalOffset
		})
		if !hasEnded && w.unharmed() && !sent.excused && !w.model.hides(r) {
			fail("%v is still given up after %s has returned %v", sent, verb, err)
		}
	}
}
