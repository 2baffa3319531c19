package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// checkKept verifies the kept files, counts their lost messages, and widens the spans of their queues.
func (c *checker) checkKept(ctx context.Context, spans map[names.Queue]queueSpan) error {
	entries, err := c.dir.List(layout.CommitLog) // first, because a writer lists a file after it has made it
	if err != nil {
		return err
	}
	list, err := c.dir.Kept()
	if err != nil {
		c.loss.lacksKeptList = true
		return finding.ReportDamage(err, finding.BadKeptFile, c.out.report)
	}
	for _, e := range entries {
		number, ok := kept.ParseName(e.Name)
		if ok && !slices.ContainsFunc(list.Files, func(f kept.File) bool { return f.Number == number }) {
			c.out.report(finding.Finding{
				Kind: finding.KeptLeftOver, Severity: finding.Info, File: path.Join(layout.CommitLog, e.Name), Text: "an interrupted pass has left this file, and no message needs it",
			})
		}
	}
	if !list.IsEmpty() {
		c.out.report(finding.Finding{Kind: finding.KeptFiles, Severity: finding.Info, File: layout.KeptList, Text: fmt.Sprintf(
			"the oldest messages are in %s of %d bytes, so RocketMQ needs `storectl convert` first",
			finding.Count(int64(len(list.Files)), "kept file", "kept files"), list.Bytes())})
	}
	lostRows := map[int64]*runs{} // by the number of their file
	for _, f := range list.Files {
		lostRows[f.Number] = new(runs)
		err = errors.Join(err, finding.ReportDamage(c.checkKeptFile(ctx, list, f, lostRows[f.Number]), finding.BadKeptFile, c.out.report))
	}
	for q, k := range list.Queues {
		c.countKeptLoss(q, k, lostRows)
		s := spans[q]
		if spans != nil {
			s.first, s.end, s.logged = k.Lower(s.first), max(s.end, k.End()), s.logged || k.First < k.End()
			spans[q] = s
		}
	}
	return err
}

// checkKeptFile reads a whole file, and adds the rows that cannot be served to lost. It returns damage that ends the reading.
func (c *checker) checkKeptFile(ctx context.Context, list *kept.List, f kept.File, lost *runs) error {
	opened, err := c.dir.Open(f.Name())
	if errors.Is(err, fs.ErrNotExist) {
		if now, _ := c.dir.Kept(); !slices.ContainsFunc(now.Files, func(g kept.File) bool { return g.Number == f.Number }) {
			return nil // a running store has deleted it
		}
		lost.addRange(0, f.Units)
		return f.Missing()
	} else if err != nil {
		return err
	}
	defer opened.Close()
	content := &kept.Content{File: f, ReaderAt: opened}
	var record []byte
	for n := int64(0); n < f.Units && ctx.Err() == nil; n++ {
		_, record, err = content.Record(n, record)
		damage, damaged := finding.OfCorruption(err, finding.BadKeptFile)
		switch {
		case err == nil:
		case !damaged:
			return err
		case list.Names(f, n):
			lost.add(n)
			c.out.report(damage)
		default:
			damage.Kind, damage.Severity = finding.KeptLeftOver, finding.Info
			c.out.report(damage)
		}
	}
	return cmp.Or(ctx.Err(),
		content.EachPlace(math.MinInt64, func(_, _ int64) bool { return true }),
		content.EachKey(0, func(int64, uint32) bool { return true }))
}

// countKeptLoss counts the messages of a queue whose rows are lost.
func (c *checker) countKeptLoss(q names.Queue, k kept.Queue, lostRows map[int64]*runs) {
	for _, run := range k.Runs {
		lost, shift := lostRows[run.File], run.From-run.Row
		c.loss.overflow = c.loss.overflow || lost.full
		for _, rows := range lost.list[lost.find(run.Row):] {
			if rows.from+shift >= run.To {
				break
			}
			c.loss.of(q).destroyed.addRange(max(run.From, rows.from+shift), min(run.To, rows.to+shift))
		}
	}
}
