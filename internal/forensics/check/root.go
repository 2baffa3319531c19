package check

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// checkRoot reports unknown top-level names, known names of the wrong file type, and unfinished repairs.
func checkRoot(d *read.Dir, out *reporter) error {
	entries, err := d.List(".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		f := finding.Finding{Kind: finding.BadFile, Severity: finding.Error, File: e.Name}
		switch known := layout.Of(e.Name); {
		case known.Is(layout.Folder) && known.Owner != layout.Ours && known.Name == e.Name:
			if e.Info.IsDir() {
				continue
			}
			f.Expected, f.Text = "a folder", "is a file instead of a folder"
			if e.Info.Mode().Type() == fs.ModeSymlink {
				f.Text = "is a broken link instead of a folder"
			}
		case e.Name == layout.Checkpoint:
			if e.Info.Mode().IsRegular() {
				continue
			}
			f.Expected, f.Text = "a file", "is "+storefs.NotRegular(e.Info)
		default:
			if !d.KnownInRoot(e.Name) {
				out.report(finding.Finding{
					Kind: finding.ForeignFile, Severity: finding.Info, File: e.Name,
					Text: "no RocketMQ version uses this name in a store",
				})
			}
			continue
		}
		out.misplaced[e.Name] = true
		out.report(f)
	}
	checkPlaces(d, out.report)
	if d.Exists(layout.EraseJournal) {
		out.report(finding.Finding{Kind: finding.HalfErased, Severity: finding.Error, File: layout.EraseJournal, Text: "an erase was interrupted"})
	}
	for _, dir := range derive.UnfinishedRepairs(d.Mapped()) {
		out.report(finding.Finding{Kind: finding.HalfRepaired, Severity: finding.Error, File: dir, Text: "the store is only partly repaired"})
	}
	return nil
}
