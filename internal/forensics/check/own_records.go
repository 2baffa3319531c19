package check

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// checkBatch reports what is wrong with an atomic batch at its head, and with a trailer. It returns true for the records of
// an unfinished batch, which need no units and no index entries.
func (c *checker) checkBatch(r *read.LogRecord) (unfinished bool, err error) {
	c.checkDoneList(r)
	c.checkCatalogRecord(r)
	b, err := c.batches.OfWalk(r)
	if err != nil || string(r.Topic) != names.BatchTopic {
		return b.State == read.BatchUnfinished, err
	}
	f := finding.Finding{Kind: finding.BadBatchRecord, Severity: finding.Warning}
	switch {
	case batchlog.IsTrailer(&r.Record):
		if _, err := batchlog.DecodeTrailer(r.Body); err != nil {
			f.Text = fmt.Sprintf("the record at %d is %v", r.PhysicalOffset, err)
		}
	case !batchlog.IsHead(&r.Record):
		f.Text = fmt.Sprintf("the record at %d has the topic %s, but is neither a head nor a note", r.PhysicalOffset, names.BatchTopic)
	case b.State == read.BatchUnfinished:
		f = read.UnfinishedFinding(r, b, c.stats.lagSeverity(), "opening the store for writing cuts it")
		if !c.stats.Clean {
			f.Text += ", unless a running writer finishes it"
		}
	case b.State == read.BatchBroken:
		f.Kind, f.From, f.To, f.Text = finding.BrokenBatch, b.Start, b.End, b.String()+": damage or other records interrupt it, and its messages are served"
	}
	if f.Text != "" {
		f.File, f.Offset = read.PlaceOf(r)
		c.out.report(f)
	}
	return b.State == read.BatchUnfinished, nil
}

// checkDoneList reports a done list that cannot be decoded.
func (c *checker) checkDoneList(r *read.LogRecord) {
	if string(r.Topic) != names.TimerDoneTopic {
		return
	}
	if err := new(timerindex.DoneList).Decode(r.Body); err != nil {
		c.out.report(r.Finding(finding.BadTimerNote, finding.Warning, "the record at %d: %v", r.PhysicalOffset, err))
	}
}

// checkCatalogRecord reports a record of the catalog that cannot be decoded.
func (c *checker) checkCatalogRecord(r *read.LogRecord) {
	if !catalog.Is(&r.Record) {
		return
	}
	if _, err := catalog.Decode(&r.Record); err != nil {
		c.out.report(removal.BadRecord(r, err))
	}
}
