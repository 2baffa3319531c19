package check

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// checkEndWithoutQueues reports a log that has lost its end, in a store without a unit that could show that.
func (c *checker) checkEndWithoutQueues(ctx context.Context) error {
	segs, _, err := c.dir.Segments(finding.Ignore)
	if err != nil || len(segs) == 0 || c.stats.Units > 0 || !c.stats.Clean {
		return nil //nolint:nilerr // the scan has reported it
	}
	report := func(f finding.Finding) {
		if f.Kind == finding.LostEnd { // the scan has reported the others
			c.out.report(f)
		}
	}
	c.dir.ReadLog(ctx, read.LogRange{From: segs[len(segs)-1].Start}, report, func(*read.LogRecord, error) bool { return ctx.Err() == nil })
	return ctx.Err()
}

// checkCheckpoint compares the checkpoint with the log.
func checkCheckpoint(d *read.Dir, out *reporter, log *checkedLog, rules *dialect.Dialect) error {
	if out.misplaced[derive.CheckpointFile] {
		return nil
	}
	if !d.Exists(derive.CheckpointFile) {
		if log.stats.Records > 0 {
			out.report(finding.Finding{Kind: finding.NoCheckpoint, Severity: finding.Info, File: derive.CheckpointFile, Text: "the file is missing"})
		}
		return nil
	}
	p, damaged, err := recovery.ReadCheckpoint(d.Mapped())
	if err != nil {
		return err
	}
	if find, ok := finding.OfCorruption(damaged, finding.BadFile); ok {
		find.Expected = fmt.Sprintf("%d bytes", recovery.CheckpointSize)
		out.report(find)
		return nil
	}
	checkCheckpointLength(d, out)
	if log.stats.Records == 0 || log.unread {
		return nil
	}
	for i, t := range []struct {
		name string
		time int64
	}{{"log", p.Physic}, {"queues", p.Logics}, {"index", p.Index}} {
		f := finding.Finding{Kind: finding.CheckpointBeyond, Severity: finding.Warning, File: derive.CheckpointFile, Offset: int64(i) * 8}
		switch {
		case t.time < 0:
			f.Severity, f.Expected, f.Found = finding.Error, "a time", finding.Decimal(t.time)
			f.Text = "the time for the " + t.name + " is negative"
		case t.time > log.stats.LastStoreTime+timeSlack(rules):
			f.Expected, f.Found = "at most "+finding.Time(log.stats.LastStoreTime), finding.Time(t.time)
			f.Text = "the time for the " + t.name + " is later than every record in the log"
		default:
			continue
		}
		out.report(f)
	}
	for i, field := range []struct {
		name   string
		offset int64
	}{{"confirmed", p.ConfirmOffset}, {"dispatched", p.Dispatched}} {
		if field.offset > log.stats.LogEnd && rules.KeepsConfirmOffset {
			out.report(finding.Finding{
				Kind: finding.CheckpointBeyond, Severity: finding.Warning, File: derive.CheckpointFile, Offset: 32 + int64(i)*8,
				Expected: fmt.Sprintf("at most %d", log.stats.LogEnd),
				Found:    finding.Decimal(field.offset), Text: "the " + field.name + " offset is past the end of the log",
			})
		}
	}
	return nil
}

func checkCheckpointLength(d *read.Dir, out *reporter) {
	f, err := d.Open(derive.CheckpointFile)
	if err != nil {
		return // the caller has just read the file
	}
	defer f.Close()
	if f.Size != recovery.CheckpointSize {
		out.report(finding.Finding{
			Kind: finding.WrongSize, Severity: finding.Warning, File: derive.CheckpointFile, Offset: min(f.Size, recovery.CheckpointSize),
			Expected: fmt.Sprintf("%d bytes", recovery.CheckpointSize), Found: fmt.Sprintf("%d bytes", f.Size), Text: "the file has the wrong length",
		})
	}
}
