package inspect

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// checkRoot reports unknown top-level names, known names of the wrong file type, and unfinished repairs.
func checkRoot(d *Dir, out *reporter) error {
	entries, err := d.list(".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		f := Finding{Kind: BadFile, Severity: Error, File: e.name}
		switch e.name {
		case commitLogDir, queueDir, extDir, batchQueueDir, indexDir, transactionDir, configDir:
			if e.info.IsDir() {
				continue
			}
			f.Expected, f.Text = "a folder", "is a file instead of a folder"
			if e.info.Mode().Type() == fs.ModeSymlink {
				f.Text = "is a broken link instead of a folder"
			}
		case recovery.CheckpointFile:
			if e.info.Mode().IsRegular() {
				continue
			}
			f.Expected, f.Text = "a file", "is "+notRegular(e.info)
		default:
			if !d.knownInRoot(e.name) {
				out.report(Finding{Kind: ForeignFile, Severity: Info, File: e.name, Text: "no RocketMQ version uses this name in a store"})
			}
			continue
		}
		out.misplaced[e.name] = true
		out.report(f)
	}
	checkPlaces(d, out.report)
	if d.exists(derive.EraseJournal) {
		out.report(Finding{Kind: halfErased, Severity: Error, File: derive.EraseJournal, Text: "an erase was interrupted"})
	}
	for _, dir := range derive.UnfinishedRepairs(d.mapped()) {
		out.report(Finding{Kind: HalfRepaired, Severity: Error, File: dir, Text: "the store is only partly repaired"})
	}
	return nil
}
