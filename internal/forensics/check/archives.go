package check

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/audit"
)

// checkArchives checks compaction logs and tiered storage, and widens the spans of their queues.
func (c *checker) checkArchives(ctx context.Context, spans map[names.Queue]queueSpan) error {
	store := audit.Open(ctx, c.dir)
	defer store.Close()
	report := func(f finding.Finding) {
		if !c.queues.inMergedLog(f.File) {
			c.out.report(f)
		}
	}
	compacted, err := audit.Compaction(ctx, store, report)
	uploaded, tieredErr := audit.Tiered(ctx, store, tiered.Options{Dir: c.dir.TieredDir}, report)
	c.stats.Compacted, c.stats.Tiered = compacted.Records, uploaded.Records
	for _, res := range []audit.Result{compacted, uploaded} {
		for n, archived := range res.Spans {
			key := names.Queue{Topic: n.Topic, ID: n.QueueID}
			if spans != nil {
				s := spans[key]
				s.first, s.end = min(s.first, archived.First), max(s.end, archived.End)
				spans[key] = s
			}
		}
	}
	for n, copied := range compacted.Spans {
		key := names.Queue{Topic: n.Topic, ID: n.QueueID}
		if s, ok := spans[key]; ok {
			s.copiedTo = copied.End
			spans[key] = s
		}
	}
	return errors.Join(err, tieredErr)
}
