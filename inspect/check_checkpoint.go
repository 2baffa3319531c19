package inspect

import (
	"fmt"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/recovery"
)

// checkCheckpoint compares the checkpoint with the log.
func checkCheckpoint(d *Dir, out *reporter, log *checkedLog, rules *dialect.Dialect) error {
	if out.misplaced[recovery.CheckpointFile] {
		return nil
	}
	if !d.exists(recovery.CheckpointFile) {
		if log.stats.Records > 0 {
			out.report(Finding{Kind: NoCheckpoint, Severity: Info, File: recovery.CheckpointFile, Text: "the file is missing"})
		}
		return nil
	}
	p, damaged, err := recovery.ReadCheckpoint(d.mapped())
	if err != nil {
		return err
	}
	if find, ok := corruption(damaged, BadFile); ok {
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
		f := Finding{Kind: CheckpointBeyond, Severity: Warning, File: recovery.CheckpointFile, Offset: int64(i) * 8}
		switch {
		case t.time < 0:
			f.Severity, f.Expected, f.Found = Error, "a time", decimal(t.time)
			f.Text = "the time for the " + t.name + " is negative"
		case t.time > log.stats.LastStoreTime+timeSlack(rules):
			f.Expected, f.Found = "at most "+timeText(log.stats.LastStoreTime), timeText(t.time)
			f.Text = "the time for the " + t.name + " is later than every record in the log"
		default:
			continue
		}
		out.report(f)
	}
	if p.ConfirmOffset > log.stats.LogEnd && rules.KeepsConfirmOffset {
		out.report(Finding{
			Kind: CheckpointBeyond, Severity: Warning, File: recovery.CheckpointFile, Offset: 32, Expected: fmt.Sprintf("at most %d", log.stats.LogEnd),
			Found: decimal(p.ConfirmOffset), Text: "the confirmed offset is past the end of the log",
		})
	}
	return nil
}

func checkCheckpointLength(d *Dir, out *reporter) {
	f, err := d.open(recovery.CheckpointFile)
	if err != nil {
		return // the caller has just read the file
	}
	defer f.close()
	if f.size != recovery.CheckpointSize {
		out.report(Finding{
			Kind: WrongSize, Severity: Warning, File: recovery.CheckpointFile, Offset: min(f.size, recovery.CheckpointSize),
			Expected: fmt.Sprintf("%d bytes", recovery.CheckpointSize), Found: fmt.Sprintf("%d bytes", f.size), Text: "the file has the wrong length",
		})
	}
}
