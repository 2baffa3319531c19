package check

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// zeroRules returns the rules by which opening finds torn records, or nil after a clean stop.
func (c *checker) zeroRules(segmentSize int64) *derive.ZeroRules {
	if c.stats.Clean || segmentSize <= 0 {
		return nil
	}
	return c.dir.ZeroRules(c.rules, segmentSize)
}

// checkPlaces reports the wrong type of file in a place that opening writes. Other parts check the tables themselves.
func checkPlaces(d *read.Dir, report func(finding.Finding)) {
	names := []string{recovery.LockFile, layout.Abort, layout.Marker, layout.Ends}
	entries, _ := d.List(derive.ConfigDir) // the check of the tables reports an error
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".json.bak") || strings.HasSuffix(e.Name, ".json.tmp") {
			names = append(names, derive.ConfigDir+"/"+e.Name)
		}
	}
	if info, err := fs.Stat(d.FS, layout.LostAndFound); err == nil && !info.IsDir() {
		report(finding.Finding{Kind: finding.ForeignFile, Severity: finding.Error, File: layout.LostAndFound, Text: "a file instead of a folder"})
	}
	for _, name := range names {
		if info, err := fs.Stat(d.FS, name); err == nil && !info.Mode().IsRegular() {
			report(finding.Finding{Kind: finding.ForeignFile, Severity: finding.Error, File: name, Text: storefs.NotRegular(info)})
		}
	}
}

// checkQueueSize reports the consume queue files that have the prevailing size, if opening does not accept that size.
func checkQueueSize(queues []read.QueueFiles, size, markerSize int64, report func(finding.Finding)) {
	expected := fmt.Sprintf("a multiple of %d", consumequeue.UnitSize)
	switch {
	case markerSize > 0 && size > markerSize:
		expected = finding.Decimal(markerSize)
	case markerSize > 0, size%consumequeue.UnitSize == 0: // opening extends a file that is shorter than the marker says
		return
	}
	for _, q := range queues {
		for _, s := range q.Segments {
			if s.Length == size {
				report(finding.Finding{
					Kind: finding.WrongSize, Severity: finding.Error, File: s.File,
					Text: fmt.Sprintf("%d bytes, %s expected", size, expected),
				})
			}
		}
	}
}
