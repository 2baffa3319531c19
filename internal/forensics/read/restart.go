package read

import (
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// FirstReplayed returns the name of the segment from which RocketMQ reads the log again after a crash, or "" for the first one. It is
// the last segment whose first record the checkpoint covers.
func (d *Dir) FirstReplayed() string {
	p, log := d.Checkpoint(), d.RecordReader()
	defer log.Close()
	segs, _, _ := d.Segments(finding.Ignore) // a walk of the log reports a failure
	for _, s := range slices.Backward(segs) {
		if r, _ := log.At(s.Start); r != nil && r.StoreTimestamp <= min(p.Physic, p.Logics) {
			return path.Base(s.File)
		}
	}
	return ""
}

// RestartSeverity is the severity of a harm that only the next start of RocketMQ does. It is no fault while a broker runs, because a
// clean stop usually ends it. Without [Dir.InUse], a store of ours that was not stopped cleanly counts as running.
func (d *Dir) RestartSeverity() finding.Severity {
	switch {
	case d.Clean():
	case d.InUse != nil && d.InUse(), d.InUse == nil && d.Exists(layout.Marker):
		return finding.Info
	}
	return finding.Warning
}
