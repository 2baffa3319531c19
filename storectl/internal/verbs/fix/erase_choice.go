package fix

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// compile checks the flags. To the other verbs, an end of 0 and a negative bound mean no limit. Here that would erase too much.
func (e *erasing) compile(a *cli.App) error {
	s := &e.Spec
	unbounded := map[string]bool{
		"from": s.From < 0, "from-queue-offset": s.FromQueueOffset < 0, "to": s.To <= 0, "to-queue-offset": s.ToQueueOffset <= 0, "until": s.Until <= 0,
	}
	for _, flag := range e.Given() {
		if unbounded[flag] {
			return fmt.Errorf("--%s %s would set no limit: give a greater value, or leave the flag out", flag, a.Verb.Flag(flag).Value)
		}
	}
	return e.Compile(a)
}

// options returns the condition of the flags for the store d in dir. Without a flag, an erase only finishes an interrupted one.
func (e *erasing) options(dir string, d *read.Dir) erase.Options {
	if len(e.Spec.Args()) == 0 { // also for --from 0 alone
		return erase.Options{Dir: dir}
	}
	matcher := func(s *selection.Selection) func(*commitlog.Record) bool {
		f, m := s.Bounded(), read.LogRecord{InBatch: true} // erase unpacks batches itself
		return func(r *commitlog.Record) bool {
			m.Record = *r
			matches := find.Match(d, &f, &m)
			if matches {
				s.CountKeys(r)
			}
			return matches
		}
	}
	s, probe := e.Chosen, e.Chosen.Clone()
	texts := append(slices.Clone(s.AllKeys), s.Text)
	for _, p := range s.Properties {
		_, value, _ := strings.Cut(p, "=")
		texts = append(texts, value)
	}
	o := erase.Options{Dir: dir, Match: matcher(s), Probe: matcher(probe), Terms: erase.Terms(s.Where, texts...), Bodies: e.Decoding.Decoder}
	o.InWords = s.Text != "" || erase.InWords(s.Where)
	o.Unjudged = func() int64 { return s.Skipped() + probe.Skipped() }
	if s.Expr != nil {
		o.See = s.Expr.RecordFields
	}
	if s.Filter.Where == nil { // as in cat, conditions on the content see only the messages inside a batch
		o.IDs = map[string]bool{}
		for _, id := range slices.Concat(s.IDs, s.AllKeys) {
			o.IDs[id] = true
		}
	}
	return o
}

// checkLack refuses a plan that chooses messages for lacking a field that all lack. A misspelled name would erase them all.
func (e *erasing) checkLack(p *erase.Plan) error {
	if e.Chosen.Expr == nil || len(p.Records) == 0 {
		return nil
	}
	for _, f := range e.Chosen.Expr.AbsentFields() {
		if f.Selects && (!p.Resumed || f.Similar) {
			return fmt.Errorf("nothing was erased, because every message lacks %s: correct the name, or leave that condition out", f.Path)
		}
	}
	return nil
}

// reportDoubts raises the exit status if the expression may have missed messages, and explains an empty result.
//
// An earlier erase may have blanked every message that had a field. So in a store with erased messages, an absent field is a
// mistake only if other messages have one that is spelled almost alike.
func (e *erasing) reportDoubts(ctx context.Context, a *cli.App, d *read.Dir, p *erase.Plan) {
	if p.Skipped > 0 {
		a.Missing(fmt.Errorf("records that the filters could not judge, and that stay: %d; "+
			"leave out other topics with --topic, use --text for bodies without fields, or --charset for those that are not UTF-8", p.Skipped))
	}
	if p.Resumed {
		return
	}
	var absent []where.AbsentField
	if e.Chosen.Expr != nil {
		absent = e.Chosen.Expr.AbsentFields()
	}
	for _, f := range absent {
		if p.ErasedBefore == 0 || f.Similar {
			a.Missing(fmt.Errorf("--where: %s", f))
		} else {
			a.Remark("--where: " + f.String())
		}
	}
	if len(p.Records) == 0 && p.ErasedBefore > 0 {
		a.Remark(fmt.Sprintf("no message matches; records that were erased before: %d", p.ErasedBefore))
	}
	if len(p.Records) > 0 {
		a.Remarks(e.Chosen.UnknownTopics(ctx, d))
		a.Remarks(e.Chosen.UnmetKeys())
	} else if absent == nil {
		a.Remarks(e.Chosen.Explain(ctx, d))
	}
}
