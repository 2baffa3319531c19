package inspect

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/tiered"
)

// checkConfig checks the files under config and compares them with the queues.
type checkConfig struct {
	dir *Dir
	out *reporter
	settings
	loaded map[settingsTable]bool      // the tables that exist and are usable
	keys   map[string]map[string]int64 // keyOffsets by file, filled on demand
}

func newCheckConfig(d *Dir, out *reporter) *checkConfig {
	return &checkConfig{dir: d, out: out, loaded: make(map[settingsTable]bool), keys: make(map[string]map[string]int64)}
}

// run performs the checks. Queues is nil if the queues could not be read.
func (c *checkConfig) run(ctx context.Context, queues map[queueKey]queueSpan, samples iter.Seq[*commitlog.Record]) error {
	for _, t := range c.tables() {
		if err := c.out.handleError(ctx, c.load(t)); err != nil {
			return err
		}
	}
	if name := c.offsets.Ignored(); name != "" {
		c.out.report(Finding{Kind: NotRead, Severity: Info, File: name, Text: "the group offsets are read from " + c.offsets.File() + " instead"})
	}
	c.checkTopicFields(&c.topics)
	if err := c.checkOtherFiles(ctx); err != nil || queues == nil {
		return err
	}
	slowest := c.compareOffsets(queues)
	if systopic.PartialTable(c.topics.Table.Get) {
		return nil
	}
	if c.loaded[&c.topics] || c.topics.Table.Len() > 0 {
		c.compareTopics(queues, slowest)
	} else {
		c.checkTopicsExist(samples)
	}
	return nil
}

func (c *checkConfig) load(t settingsTable) error {
	intact := true
	err := c.dir.loadTable(t, func(f Finding) {
		intact = false
		c.out.report(f)
	})
	if err == nil && intact && t.LacksTable() { // RocketMQ always writes the table
		intact = false
		c.out.report(Finding{Kind: BadFile, Severity: Warning, File: t.File(), Text: "the file lacks its table: was it overwritten with another file?"})
	}
	c.loaded[t] = err == nil && intact && c.dir.exists(t.File())
	return err
}

// reportAtKey reports a finding at the position of a JSON key in its file, or at 0 if the key is not found.
func (c *checkConfig) reportAtKey(key string, f Finding) {
	if c.keys[f.File] == nil {
		text, _ := c.dir.readPrefix(f.File, maxConfig) // load has reported any error
		c.keys[f.File] = keyOffsets(text)
	}
	f.Offset = c.keys[f.File][key]
	c.out.report(f)
}

// checkTopicFields reports impossible topic settings.
func (c *checkConfig) checkTopicFields(t *config.Topics) {
	for name, topic := range t.Table.All() {
		f := Finding{Kind: BadFile, Severity: Warning, File: t.File()}
		const allPerms = 15 // includes the unused priority bit
		switch {
		case topic.Name != "" && topic.Name != name:
			f.Expected, f.Found, f.Text = name, topic.Name, fmt.Sprintf("topic %s has a different topicName", name)
		case topic.ReadQueues < 0 || topic.WriteQueues < 0:
			f.Expected, f.Found = "0 or more", decimal(int64(min(topic.ReadQueues, topic.WriteQueues)))
			f.Text = fmt.Sprintf("topic %s has a negative number of queues", name)
		case topic.Perm < 0 || topic.Perm > allPerms:
			f.Expected, f.Found, f.Text = "0 to 15", decimal(int64(topic.Perm)), fmt.Sprintf("topic %s has an invalid permission", name)
		default:
			continue
		}
		c.reportAtKey(name, f)
	}
}

// checkOtherFiles checks the syntax of the JSON files that load did not read.
func (c *checkConfig) checkOtherFiles(ctx context.Context) error {
	entries, err := c.dir.list(configDir)
	if err != nil {
		return c.out.handleError(ctx, err)
	}
	for _, e := range entries {
		name := path.Join(configDir, e.name)
		isTable := slices.ContainsFunc(c.tables(), func(t settingsTable) bool { return t.File() == name })
		if isTable || name == tiered.FloorsFile || !strings.HasSuffix(name, ".json") || !e.info.Mode().IsRegular() || e.info.Size() > maxConfig {
			continue
		}
		text, err := c.dir.readConfig(name)
		if err != nil {
			if err := c.out.handleError(ctx, err); err != nil {
				return err
			}
		} else if damage, ok := errors.AsType[*config.DamageError](config.CheckSyntax(name, text)); ok {
			c.out.report(Finding{Kind: BadFile, Severity: Warning, File: name, Text: "the file is not valid JSON: " + damage.Err.Error()})
		}
	}
	return nil
}
