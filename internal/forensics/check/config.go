package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// configChecker checks the files under config and compares them with the queues.
type configChecker struct {
	dir *read.Dir
	out *reporter
	storefs.Settings
	loaded  map[storefs.Table]bool      // the tables that exist and are usable
	keys    map[string]map[string]int64 // keyOffsets by file, filled on demand
	outlook *read.Outlook
	loss    *tally
	missed  *missed.Table // what retention has taken from the groups
}

func newConfigChecker(d *read.Dir, out *reporter, loss *tally) *configChecker {
	return &configChecker{
		dir: d, out: out, loss: loss, missed: &missed.Table{},
		loaded: make(map[storefs.Table]bool), keys: make(map[string]map[string]int64),
	}
}

// run performs the checks. Queues is nil if the queues could not be read.
func (c *configChecker) run(ctx context.Context, queues map[names.Queue]queueSpan, samples iter.Seq[*commitlog.Record]) error {
	for _, t := range c.Tables() {
		if err := c.out.handleError(ctx, c.load(t)); err != nil {
			return err
		}
	}
	if name := c.Offsets.Ignored(); name != "" {
		c.out.report(finding.Finding{
			Kind: finding.NotRead, Severity: finding.Info, File: name,
			Text: "the group offsets are read from " + c.Offsets.File() + " instead",
		})
	}
	c.checkTopicFields(&c.Topics)
	c.checkOffsetsExist()
	if err := c.checkOtherFiles(ctx); err != nil || queues == nil {
		return err
	}
	_ = c.dir.ApplyBatchOffsets(ctx, &c.Offsets) // the scan has reported what cannot be read
	c.outlook = c.dir.Outlook(ctx, &c.Offsets)
	slowest := c.compareOffsets(ctx, queues)
	if names.PartialTable(c.Topics.Table.Get) {
		return nil
	}
	if c.loaded[&c.Topics] || c.Topics.Table.Len() > 0 {
		c.compareTopics(queues, slowest)
	} else {
		c.checkTopicsExist(samples)
	}
	return nil
}

func (c *configChecker) load(t storefs.Table) error {
	intact := true
	err := c.dir.LoadTable(t, func(f finding.Finding) {
		intact = false
		c.out.report(f)
	})
	if err == nil && intact && t.LacksTable() { // RocketMQ always writes the table
		intact = false
		c.out.report(finding.Finding{
			Kind: finding.BadFile, Severity: finding.Warning, File: t.File(),
			Text: "the file lacks its table: was it overwritten with another file?",
		})
	}
	c.loaded[t] = err == nil && intact && c.dir.Exists(t.File())
	return err
}

// reportAtKey reports a finding at the position of a JSON key in its file, or at 0 if the key is not found.
func (c *configChecker) reportAtKey(key string, f finding.Finding) {
	if c.keys[f.File] == nil {
		text, _ := c.dir.ReadPrefix(f.File, storefs.MaxConfig) // load has reported any error
		c.keys[f.File] = keyOffsets(text)
	}
	f.Offset = c.keys[f.File][key]
	c.out.report(f)
}

// checkOffsetsExist reports that the groups have lost their places. RocketMQ writes that file at each clean stop, even without a group.
func (c *configChecker) checkOffsetsExist() {
	file := c.Offsets.File()
	byBroker := c.dir.Exists(c.Topics.File()) && c.dir.Exists(c.Groups.File()) && !c.dir.Exists(layout.Marker)
	if byBroker && c.dir.Clean() && !c.dir.Exists(file) && !c.dir.Exists(file+".bak") {
		c.out.report(finding.Finding{
			Kind: finding.MissingConfig, Severity: finding.Warning, File: file, Text: "a broker has stopped cleanly, but the offsets of its groups are missing",
		})
	}
}

// checkTopicFields reports impossible topic settings.
func (c *configChecker) checkTopicFields(t *config.Topics) {
	for name, topic := range t.Table.All() {
		f := finding.Finding{Kind: finding.BadFile, Severity: finding.Warning, File: t.File()}
		const allPerms = 15 // includes the unused priority bit
		switch {
		case topic.Name != "" && topic.Name != name:
			f.Expected, f.Found, f.Text = name, topic.Name, fmt.Sprintf("topic %s has a different topicName", name)
		case topic.ReadQueues < 0 || topic.WriteQueues < 0:
			f.Expected, f.Found = "0 or more", finding.Decimal(int64(min(topic.ReadQueues, topic.WriteQueues)))
			f.Text = fmt.Sprintf("topic %s has a negative number of queues", name)
		case topic.Perm < 0 || topic.Perm > allPerms:
			f.Expected, f.Found, f.Text = "0 to 15", finding.Decimal(int64(topic.Perm)), fmt.Sprintf("topic %s has an invalid permission", name)
		default:
			continue
		}
		c.reportAtKey(name, f)
	}
}

// checkOtherFiles checks the syntax of the JSON files that load did not read.
func (c *configChecker) checkOtherFiles(ctx context.Context) error {
	entries, err := c.dir.List(derive.ConfigDir)
	if err != nil {
		return c.out.handleError(ctx, err)
	}
	for _, e := range entries {
		name := path.Join(derive.ConfigDir, e.Name)
		isTable := slices.ContainsFunc(c.Tables(), func(t storefs.Table) bool { return t.File() == name })
		checkedElsewhere := isTable || name == tiered.FloorsFile
		isJSON := strings.HasSuffix(name, ".json") && e.Info.Mode().IsRegular()
		if checkedElsewhere || !isJSON || e.Info.Size() > storefs.MaxConfig {
			continue
		}
		text, err := c.dir.ReadConfig(name)
		if err != nil {
			if err := c.out.handleError(ctx, err); err != nil {
				return err
			}
		} else if damage, ok := errors.AsType[*config.DamageError](config.CheckSyntax(name, text)); ok {
			c.out.report(finding.Finding{
				Kind: finding.BadFile, Severity: finding.Warning, File: name,
				Text: "the file is not valid JSON: " + damage.Err.Error(),
			})
		}
	}
	return nil
}

// keyOffsets returns where each key of a JSON text first occurs. Keys may be quoted either way or bare. The result
// only points people to a place, so a colon inside a string may add a false key.
func keyOffsets(text []byte) map[string]int64 {
	offsets := make(map[string]int64)
	pos := 0
	for part := range bytes.SplitSeq(text, []byte(":")) {
		key := bytes.TrimRight(part, " \t\r\n")
		start := bytes.LastIndexAny(key, "{, \t\r\n") + 1
		if last := len(key) - 1; last > 0 && (key[last] == '"' || key[last] == '\'') {
			start = max(bytes.LastIndexByte(key[:last], key[last]), 0)
		}
		key = bytes.Trim(key[start:], `"'`)
		if _, seen := offsets[string(key)]; !seen {
			offsets[string(key)] = int64(pos + start)
		}
		pos += len(part) + 1
	}
	return offsets
}
