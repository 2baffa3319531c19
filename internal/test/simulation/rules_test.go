package simulation

import "github.com/rocketstore/rocketstore"

// changesRules reports whether the history of a seed changes retention in the open store.
func changesRules(seed uint64) bool { return seed%11 == 6 }

func ruleOperations() []operation {
	return []operation{
		{"change retention", 8, (*world).changeRetention},
		{"change retention into a fault", 2, func(w *world) { w.arm(pick(w, alive, killed, powerCut)); w.changeRetention() }},
	}
}

func (w *world) changeRetention() {
	var r rocketstore.Retention
	if !w.oneIn(4) {
		r = w.drawRetention()
	}
	w.drawMaxDisk(&r)
	if w.group != nil { // a member keeps its Usage, which tells the model of the ratios
		old := w.store.Retention()
		r.DiskRatio, r.ForceRatio, r.RefuseRatio, r.Usage = old.DiskRatio, old.ForceRatio, old.RefuseRatio, old.Usage
	}
	// The model judges each deletion by one set of rules, so a moment without any lies between the two.
	for _, r := range []rocketstore.Retention{{KeepUnconsumed: w.opts.Retention.KeepUnconsumed}, r} {
		r.NoKeptFiles = w.forbidsKept
		w.observe()
		w.say("SetRetention %v %d B, ratios %v %v %v, ages %t, keep %t", r.MaxAge, r.MaxBytes, r.DiskRatio, r.ForceRatio, r.RefuseRatio, r.TopicAge != nil, r.KeepUnconsumed)
		hasRules := r.Every > 0 || r.DiskRatio > 0 || r.ForceRatio > 0 // the ratios of a member may be its only rules
		w.model.deletes, w.model.ages = w.model.deletes || hasRules, w.model.ages || r.TopicAge != nil
		w.model.ruled = w.model.ruled || r.Topic != nil
		w.model.agesLog = w.model.agesLog || r.MaxAge > 0
		if err := w.store.SetRetention(w.ctx, r); err != nil {
			w.ok("SetRetention", err)
			return
		}
		if !hasRules {
			w.observe()
		}
		w.opts.Retention = r
	}
}
