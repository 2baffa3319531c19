package check

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// checkModes verifies the files that only the rarer modes have.
func checkModes(ctx context.Context, d *read.Dir, report func(finding.Finding)) error {
	parts, err := d.Layout()
	for _, part := range read.UnusualParts(&parts) {
		report(finding.Finding{Kind: finding.BrokerMode, Severity: finding.Info, File: part.Path, Text: part.What})
	}
	errs := []error{err, checkDLedger(ctx, d, &parts, report), checkEpochs(d, report)}
	for _, part := range d.Databases() {
		db, err := d.OpenDatabase(part.Name)
		if err == nil && ctx.Err() == nil {
			_, err = db.Count()
		}
		errs = append(errs, finding.ReportDamage(err, finding.BadFile, report))
	}
	if parts.RocksDBQueues && !d.Clean() {
		report(finding.Finding{
			Kind: finding.BrokerMode, Severity: finding.Info, File: derive.QueueDir,
			Text: "units that RocksDB had not flushed are derived from the log, as a starting broker does",
		})
	}
	return errors.Join(errs...)
}

func checkDLedger(ctx context.Context, d *read.Dir, parts *read.Layout, report func(finding.Finding)) error {
	dl, _ := d.DLedger() // Layout has returned the error
	if dl == nil {
		return nil
	}
	if parts.Uncommitted > 0 {
		report(finding.Finding{
			Kind: finding.Uncommitted, Severity: finding.Info, File: dl.Dir, From: parts.CommittedEnd, To: dl.Last().End(),
			Text: fmt.Sprintf("the DLedger log has %s after the saved committed index %d",
				finding.Count(parts.Uncommitted, "entry", "entries"), dl.CommittedIndex),
		})
	}
	severity := finding.Error
	if !d.Clean() {
		severity = finding.Warning // after a crash, DLedger rewrites the end of its index
	}
	return dl.Verify(ctx, func(damage *mappedfile.CorruptError) {
		f, _ := finding.OfCorruption(damage, finding.BadFile)
		if path.Dir(f.File) != dl.Data {
			f.Severity = severity
		}
		report(f)
	})
}
