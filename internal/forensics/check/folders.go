package check

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// recordDestination remembers the topic for which a waiting record is meant. That topic may have no folder yet.
func (c *queueChecker) recordDestination(r *read.LogRecord) {
	if names.IsHolding(r.Topic) {
		topic := message.Lookup(r.Properties, message.PropertyRealTopic)
		if c.byTopic[string(topic)] == nil && !c.awaited[string(topic)] && len(c.awaited) < finding.MaxKept {
			c.awaited[string(topic)] = true
		}
	}
}

// reportFolderless reports and returns the topics that cannot have a folder of their own in this directory.
func (c *queueChecker) reportFolderless() map[string]bool {
	fsys := c.dir.Stored().Mapped()
	kept, _ := compacted.Topics(fsys) // the check of the tables reports an error
	topics := slices.AppendSeq(slices.Clone(kept), maps.Keys(c.absent))
	topics = append(topics, c.dir.Ends().Topics()...)
	if len(topics)+len(c.awaited) == 0 {
		return nil
	}
	registry, found := folders.Open(fsys, derive.QueueDir), map[string]bool{}
	for _, topic := range registry.Unreachable() { // the listing of the queues has reported these
		found[topic] = true
	}
	claim := func(topic string, severity finding.Severity, effect string) {
		clash, ok := errors.AsType[*folders.Error](registry.Claim(topic))
		if !ok || found[topic] {
			return
		}
		if slices.Contains(kept, topic) && slices.Contains(kept, clash.Twin) {
			c.merged[folders.Fold(topic)] = true
			effect += ", and copying has mixed their compaction logs, so keep the original"
		}
		found[topic] = true
		c.out.report(finding.Finding{Kind: finding.NoFolder, Severity: severity, File: path.Join(derive.QueueDir, topic), Text: clash.Error() + "; " + effect})
	}
	slices.Sort(topics)
	for _, topic := range topics {
		claim(topic, finding.Error, "the store cannot be opened for writing")
	}
	for _, topic := range slices.Sorted(maps.Keys(c.awaited)) {
		claim(topic, finding.Warning, "messages that wait for the topic cannot arrive here")
	}
	return found
}

// inMergedLog reports whether a path lies in a folder that two compacted topics share. No repair helps with what is wrong there.
func (c *queueChecker) inMergedLog(file string) bool {
	for _, root := range []string{compactlog.LogRoot, compactlog.UnitRoot} {
		if rest, ok := strings.CutPrefix(file, root+"/"); ok {
			topic, _, _ := strings.Cut(rest, "/")
			return c.merged[folders.Fold(topic)]
		}
	}
	return false
}
