package convert

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// writeSettings copies the files under config and adapts them to the result.
func (c *conversion) writeSettings(ctx context.Context) error {
	entries, err := volume.ReadDir(c.source.FS, layout.Config)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.target.MkdirAll(layout.Config, dirMode); err != nil {
		return err
	}
	for _, e := range entries {
		if err := c.copySetting(ctx, path.Join(layout.Config, e.Name()), e.IsDir()); err != nil {
			return err
		}
	}
	if err := finding.RunSteps(ctx, c.adaptTopics, c.addDeliveries, c.adaptOffsets, c.moveOffsets); err != nil {
		return err
	}
	c.load(&config.SubscriptionGroups{})
	if !c.targetIs5() {
		c.reportMember(layout.Groups, "forbiddenTable.", "the topics that single groups may not read")
		c.reportMember(layout.QueueMappings, "topicQueueMappingInfoMap.", "the mappings of static topics")
	}
	marker := &ownfile.Marker{
		Dialect: c.rules.Name, Since55: c.rules.IndexesTags, SegmentSize: c.sizes.CommitLog, QueueSegmentSize: c.sizes.Queue,
		IndexSlots: c.sizes.IndexSlots, IndexEntries: c.sizes.IndexEntries, DelayLevels: cmp.Or(c.opts.DelayLevels, c.marker.DelayLevels), Clean: &c.clean,
		DelayProgress: c.marker.DelayProgress, FormatVersion: c.marker.FormatVersion, HasCatalog: c.marker.HasCatalog, KeepUnconsumed: c.marker.KeepUnconsumed, RefuseWhenFull: c.marker.RefuseWhenFull,
		RecordCRC: c.marker.RecordCRC, NoKeptFiles: c.marker.NoKeptFiles, HasTopicRules: c.marker.HasTopicRules,
		TransactionEngine: c.marker.TransactionEngine, StateSegmentSize: c.marker.StateSegmentSize, RedoSegmentSize: c.marker.RedoSegmentSize,
		CompactionLogSize: c.marker.CompactionLogSize, CompactionQueueSize: c.marker.CompactionQueueSize,
	}
	return ownfile.SaveMarker(c.target, marker)
}

func (c *conversion) copySetting(ctx context.Context, name string, isDir bool) error {
	f := layout.Of(name)
	hasStaleOffsets := f.Is(layout.Offsets) && c.report.Moved
	newerThanTarget := f.Since > c.rules.Name
	switch {
	case f.Name == layout.Marker, f.Name == layout.DeletedTopics, f.Name == layout.TimerCache, f.Name == layout.TimerSource, f.Is(layout.Transient):
	case f.Name == layout.TimerCheckpoint && (c.hasTimers() || !c.targetIs5()):
	case f.Is(layout.Cache) && (hasStaleOffsets || newerThanTarget):
	case f.Name == layout.Restored && hasStaleOffsets:
	case c.uses(name):
	case isAccess(f):
	case name == moved.File && c.report.Moved:
		c.lostf("the offset message ids from before the previous conversion")
	case isDir:
		c.reportUnknown(name, "left out")
	default:
		if !f.Known() {
			c.reportUnknown(name, "copied as it is")
		}
		err := c.copyTree(ctx, name)
		if !errors.Is(err, errUnreadable) {
			return err
		}
		c.lostf("%v", err)
	}
	return nil
}

// load reads a table of the result and reports whether that worked.
func (c *conversion) load(t config.Table) bool {
	notice, err := config.Load(c.target, t)
	if err != nil {
		c.lostf("settings that cannot be read: %v", err)
	} else if notice != nil {
		c.lostf("the latest changes to %s: %s", t.File(), notice.Text)
	}
	return err == nil
}

// reportMember lists a setting that only 5.x knows, if a file has values under the given path.
func (c *conversion) reportMember(file, prefix, what string) {
	b, _ := safefile.Read(c.source.Mapped(), file, layout.Limit(file)) // copySetting has reported the error
	values, _ := config.Values(file, b)
	for name := range values {
		if strings.HasPrefix(name, prefix) {
			c.lostf("%s: 4.9 ignores %s", file, what)
		}
	}
}

// adaptTopics rewrites topics of 5.x in the form of 4.9, if the result is for 4.9.
func (c *conversion) adaptTopics(context.Context) error {
	var topics config.Topics
	if !c.load(&topics) || c.targetIs5() || c.deriver.Dialect.Name == c.rules.Name || topics.Table.Len() == 0 {
		return nil
	}
	plain := config.Topics{Line: c.rules.Name, Version: topics.Version}
	for name, t := range topics.Table.All() {
		topic := &config.Topic{
			Name: name, ReadQueues: t.ReadQueues, WriteQueues: t.WriteQueues, Perm: t.Perm, FilterType: t.FilterType, SysFlag: t.SysFlag, Order: t.Order,
		}
		for key, value := range t.Attributes.All() {
			if key == compactlog.PolicyAttribute && value == compactlog.PolicyCompaction {
				topic.Attributes.Set(key, value)
			} else {
				c.lostf("attribute %s=%s of topic %s: 4.9 has no topic attributes", key, value, name)
			}
		}
		plain.Table.Set(name, topic)
	}
	return config.Save(c.target, &plain)
}

// addDeliveries makes the saved progress of the delay levels agree with the log. It also makes the first
// opening look for commits without op messages, and for the deliveries that the progress names by a physical offset.
func (c *conversion) addDeliveries(ctx context.Context) error {
	var delays config.DelayOffsets
	loaded := c.load(&delays)
	before := maps.Collect(delays.Table.All())
	if _, err := timers.ApplyDeliveries(ctx, c.source, &delays); err != nil {
		c.lostf("the last deliveries of delayed messages, which may arrive a second time: %v", err)
	}
	unsettled := progress.Opening{Stop: c.marker.Clean}.Unsettled(0, 1) != progress.All
	if !c.source.Clean() || unsettled || delays.Delivered.Len() > 0 {
		c.clean.Settled = new(int64(0))
	}
	if loaded && maps.Equal(before, maps.Collect(delays.Table.All())) {
		return nil
	}
	return config.Save(c.target, &delays)
}

// adaptOffsets lowers the progress in queues that have become shorter. Otherwise readers would skip the next messages.
// It also adds the offsets that only the trailers of atomic batches hold, because RocketMQ does not read those.
func (c *conversion) adaptOffsets(ctx context.Context) (err error) {
	var groups config.ConsumerOffsets
	var delays config.DelayOffsets
	hasGroups, hasDelays, tables := c.load(&groups), c.load(&delays), progress.Of(&groups, &delays)
	offsets, levels := tables.List(), tables.DelayOffsets()
	if hasGroups {
		if err := c.source.ApplyBatchOffsets(ctx, &groups); err != nil {
			return err
		}
		c.passPopped(c.jobs, &groups)
	}
	cut.Lower(tables, c.endFor)
	if hasGroups && !slices.Equal(offsets, tables.List()) {
		err = config.Save(c.target, &groups)
	}
	if err == nil && hasDelays && !maps.Equal(levels, tables.DelayOffsets()) {
		err = config.Save(c.target, &delays)
	}
	return err
}

// lowered returns where a reader continues that stands at a queue offset.
func (c *conversion) lowered(name names.Queue, at int64) int64 {
	if q := c.queues[name]; q != nil && !q.batch && q.newEnd < min(q.end, at) {
		return q.newEnd
	}
	return at
}

// endFor returns the same as lowered, and lists a changed offset in the report.
func (c *conversion) endFor(group string, name names.Queue, at int64) int64 {
	end, reader := c.lowered(name, at), "group "+group
	if end == at {
		return at
	}
	if group == "" {
		reader = "delayed delivery"
	}
	c.notef("%s continues at the new end of %s, offset %d instead of %d", reader, name, end, at)
	return end
}
