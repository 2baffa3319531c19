package selection

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
)

// Explain returns sentences that say why a search of d has found nothing.
func (s *Selection) Explain(ctx context.Context, d *read.Dir) []string {
	if IsBackup(d) {
		return append(s.explainFields(false), `"storectl backup list" shows the times that the backup covers`)
	}
	v := s.survey(ctx, d, maxSurveyed)
	switch {
	case ctx.Err() != nil:
		return nil
	case v.complete && v.last == 0 && v.end == 0:
		return append(s.explainTopics(v), "the store has no messages")
	}
	why := s.explainTopics(v)
	for i, flag := range s.flags {
		explained := flag == "topic" && why != nil
		if v.complete && !v.matched[i] && !explained {
			why = append(why, s.explainFlag(flag, v))
		}
	}
	why = append(why, s.explainFields(v.complete)...)
	if s.From > 0 && s.From >= v.end {
		why = append(why, fmt.Sprintf("--from is %d, and the log ends at %d", s.From, v.end))
	}
	emptyInLog := s.To > 0 && s.To <= s.From
	emptyInQueue := s.ToQueueOffset > 0 && s.ToQueueOffset <= s.FromQueueOffset
	if emptyInLog || emptyInQueue {
		why = append(why, "the range of offsets is empty: its end must be greater than its start")
	}
	if v.damaged {
		why = append(why, `damage in the log may have destroyed such a message; "storectl check" counts what is lost`)
	} else if v.skipped {
		why = append(why, "a repair has skipped damage in the log, which may have destroyed such a message")
	} else if slices.ContainsFunc(derive.RepairLosses(d.Mapped()), func(g derive.GivenUp) bool { return len(g.Lost) > 0 }) {
		why = append(why, `a repair has given up messages, which may include such a message; "storectl repair DIR --list" shows it`)
	}
	if v.last != 0 {
		why = append(why, fmt.Sprintf("the store covers %s to %s", listing.Clock(v.first), listing.Clock(v.last)))
	}
	return why
}

// Slips returns sentences about the topics and fields that d lacks, for an answer that is not empty.
func (s *Selection) Slips(ctx context.Context, d *read.Dir) []string {
	return append(s.UnknownTopics(ctx, d), s.explainFields(false)...)
}

// UnknownTopics names the topics that d lacks. Among several, a wrong name does not leave the answer empty.
func (s *Selection) UnknownTopics(ctx context.Context, d *read.Dir) []string {
	if len(s.Topics) < 2 || IsBackup(d) || s.explainTopics(&survey{topics: listedTopics(d)}) == nil {
		return nil
	}
	return s.explainTopics(s.survey(ctx, d, maxSurveyed))
}

func (s *Selection) explainTopics(v *survey) (why []string) {
	shown := nameSet{}
	for topic := range v.topics {
		shown[names.Show(topic)] = true
	}
	for _, topic := range s.Topics {
		name := names.Show(topic)
		if shown[name] {
			continue
		}
		text := fmt.Sprintf("no such topic: %q%s", name, nearest(name, shown))
		if strings.ContainsAny(name, ",;|*") {
			text += "; --topic takes one whole name, and may be repeated"
		}
		why = append(why, text)
	}
	return why
}

// explainFlag describes a flag that no message passes, even without the other flags.
func (s *Selection) explainFlag(flag string, v *survey) string {
	switch {
	case flag == "tag":
		text := fmt.Sprintf("no message has the tag %q%s", strings.Join(s.Tags, " || "), nearest(s.Tags[0], v.tags))
		if strings.ContainsAny(strings.ReplaceAll(s.Tags[0], "||", ""), ",|") {
			text += "; join several tags with ||"
		}
		return text
	case flag == "key" && len(s.AllKeys) == 1:
		return fmt.Sprintf("no message has the key %q; --text also searches parts of keys and bodies", s.AllKeys[0])
	case flag == "key":
		return fmt.Sprintf("no message has one of the %d keys, such as %q", len(s.AllKeys), s.AllKeys[0])
	}
	return "no stored record passes --" + flag + ", whatever the other flags are"
}

func (s *Selection) explainFields(complete bool) (why []string) {
	if s.Expr == nil {
		return nil
	}
	scope := ""
	if !complete {
		scope = "among those that were tested, "
	}
	for _, f := range s.Expr.AbsentFields() {
		why = append(why, scope+f.String())
	}
	return why
}

// nearest returns a clause with the known name that is most like name, or "".
func nearest(name string, known nameSet) string {
	if best, _ := words.Nearest(name, maps.Keys(known)); best != "" {
		return fmt.Sprintf("; the nearest name is %q", best)
	}
	return ""
}
