package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
)

// CheckOptions configure [Dir.Check]. The zero value works.
type CheckOptions struct {
	// DelayLevels is the broker's messageDelayLevel, used to verify delivery times. Default: any plausible delay is accepted.
	DelayLevels string
	// Max limits the findings of one kind in one file. One more finding counts the rest. Default 1000; negative means no limit.
	Max int
	// Progress, if not nil, is called periodically with the checked and total bytes of the commit log.
	Progress func(done, total int64)
	// Stats, if not nil, is set when the iteration ends.
	Stats *CheckStats
}

// CheckStats sums up a check.
type CheckStats struct {
	Line             string // of RocketMQ's formats: "3.1", "4.x" or "5.x"
	LogStart, LogEnd int64  // physical offsets
	Records          int64
	Damaged          int64 // damaged or lost records; a range whose records cannot be counted is one
	Loss             Loss
}

// Loss counts the messages that consumers do not get. Removed messages do not count, nor do those that the next opening gives
// their units after a crash.
type Loss struct {
	Topics []TopicLoss
	// Unknown lists why more messages may be destroyed than are counted. If it is empty, the counts are exact.
	Unknown []string
}

// TopicLoss is the part of a [Loss] in one topic.
type TopicLoss struct {
	Topic      string
	Destroyed  int64 // the log has no good record for them
	NotQueued  int64 // the log has them, but their queue does not lead there
	NotIndexed int64 // the log has them, but a query for one of their keys misses them
}

// Check compares the whole directory with the commit log, in one pass over the log. It continues past damage. The store is sound if
// there is no error, and each finding has severity [Info]. Memory does not grow with the log.
//
// An error means that something could not be read. The check continues unless ctx has ended.
func (d *Dir) Check(ctx context.Context, o CheckOptions) iter.Seq2[Finding, error] {
	return func(yield func(Finding, error) bool) {
		var stats check.Stats
		options := check.Options{DelayLevels: o.DelayLevels, Max: o.Max, Progress: o.Progress, Stats: &stats}
		for f, err := range check.Run(ctx, d.opened(), options) {
			var public Finding
			if err == nil {
				public = d.findingOf(f)
			}
			if !yield(public, err) {
				break
			}
		}
		if o.Stats != nil {
			*o.Stats = statsOf(&stats)
		}
	}
}

func statsOf(s *check.Stats) CheckStats {
	loss := Loss{Unknown: s.Loss.Unknown}
	for _, t := range s.Loss.Topics {
		loss.Topics = append(loss.Topics, TopicLoss{t.Topic, t.Destroyed, t.NotQueued, t.NotIndexed})
	}
	return CheckStats{Line: s.Line, LogStart: s.LogStart, LogEnd: s.LogEnd, Records: s.Records, Damaged: s.Damaged, Loss: loss}
}
