package check

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// compareState compares a record of the state table with its prepared message.
func (c *transactionChecker) compareState(s *transactions.StateRecord) error {
	f := finding.Finding{Kind: finding.WrongState, Severity: finding.Error, File: s.File, Offset: s.Offset, Found: transactions.StateText(s.Record)}
	at := s.CommitOffset
	if at >= 0 && at < c.log.stats.LogStart {
		return nil // its message was removed
	}
	rec, err := c.log.recordAt(at)
	switch {
	case err != nil:
		return err
	case rec == nil && c.log.inDamage(at):
		f.Severity, f.Text = finding.Info, fmt.Sprintf("record %d of the state table: the log is damaged at %d", s.Number, at)
	case rec == nil && at >= c.log.stats.LogEnd:
		f.Kind, f.Severity = finding.Orphan, finding.Warning
		f.Text = fmt.Sprintf("record %d of the state table points to %d, but the log ends at %d", s.Number, at, c.log.stats.LogEnd)
	case rec == nil:
		f.Text = fmt.Sprintf("record %d of the state table points to %d, where no record starts", s.Number, at)
	case rec.SysFlag.Transaction() != message.FlagPrepared:
		f.Text = fmt.Sprintf("record %d of the state table points to the record at %d, which is not a prepared message", s.Number, at)
	case s.GroupHash == 0 && s.State == txstate.RolledBack && rec.QueueOffset != s.Number:
		return nil // a placeholder for an unknown transaction
	default:
		c.compareStateFields(s, rec)
		return nil
	}
	c.out.report(f)
	return nil
}

// compareStateFields compares the fields of a record of the table with its message.
func (c *transactionChecker) compareStateFields(s *transactions.StateRecord, rec *commitlog.Record) {
	wrong := func(kind finding.Kind, severity finding.Severity, offset int64, what string, want, have any) {
		c.out.report(finding.Finding{
			Kind: kind, Severity: severity, File: s.File, Offset: s.Offset + offset, Expected: fmt.Sprint(want), Found: fmt.Sprint(have),
			Text: fmt.Sprintf("record %d of the state table, message at %d: %s", s.Number, rec.PhysicalOffset, what),
		})
	}
	want := derive.StateRecord(rec)
	if s.Size != want.Size {
		wrong(finding.WrongState, finding.Error, 8, "size", want.Size, s.Size)
	}
	if diff := s.StoredAt - want.StoredAt; diff > 1 || diff < -1 {
		wrong(finding.WrongState, finding.Error, 12, "store time in seconds", want.StoredAt, s.StoredAt)
	}
	if s.GroupHash != want.GroupHash {
		wrong(finding.WrongState, finding.Error, 16, "hash of the producer group", want.GroupHash, s.GroupHash)
	}
	if rec.QueueOffset != s.Number {
		wrong(finding.Renumbered, finding.Warning, 0, "the message has a different number", rec.QueueOffset, s.Number)
	}
}

// checkHalfOrOp checks a 4.x half message or op message. It ignores other records.
func (c *transactionChecker) checkHalfOrOp(r *read.LogRecord) {
	f := finding.Finding{Kind: finding.Orphan, Severity: finding.Warning}
	switch string(r.Topic) {
	case names.HalfTopic:
		if len(message.Lookup(r.Properties, message.PropertyRealTopic)) > 0 {
			return
		}
		f.Expected, f.Text = "property "+message.PropertyRealTopic, "the half message does not name its topic"
	case names.OpTopic:
		end, logged := c.queueEnd(names.HalfTopic, r.QueueID)
		if !logged || r.SysFlag.Has(message.FlagCompressed) {
			return
		}
		bad, ok := opBeyond(string(r.Body), end)
		if !ok {
			return
		}
		f.Expected, f.Found = fmt.Sprintf("queue offsets below %d", end), bad
		f.Text = fmt.Sprintf("the op message ends the half message %s/%d/%s, which does not exist", names.HalfTopic, r.QueueID, bad)
	default:
		return
	}
	f.File, f.Offset = read.PlaceOf(r)
	c.out.report(f)
}

// opBeyond returns the first item in an op message's body that is not a queue offset below end.
func opBeyond(body string, end int64) (string, bool) {
	for word := range strings.SplitSeq(body, ",") {
		if word == "" {
			continue
		}
		if n := derive.ParseCount(word); n < 0 || n >= end {
			return word, true
		}
	}
	return "", false
}
