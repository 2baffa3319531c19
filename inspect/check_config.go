package inspect

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
)

// checkConfig checks the files under config and compares them with the queues.
type checkConfig struct {
	dir *Dir
	out *reporter
	settings
	loaded map[config.Table]bool       // the tables that exist and are usable
	keys   map[string]map[string]int64 // keyOffsets by file, filled on demand
}

func newCheckConfig(d *Dir, out *reporter) *checkConfig {
	return &checkConfig{dir: d, out: out, loaded: make(map[config.Table]bool), keys: make(map[string]map[string]int64)}
}

// run performs the checks. Queues is nil if the queues could not be read.
func (c *checkConfig) run(ctx context.Context, queues map[queueKey]queueSpan, samples iter.Seq[*commitlog.Record]) error {
	for _, t := range c.tables() {
		if err := c.out.handleError(ctx, c.load(t)); err != nil {
			return err
		}
	}
	c.checkTopicFields(&c.topics)
	if err := c.checkOtherFiles(ctx); err != nil || queues == nil {
		return err
	}
	slowest := c.compareOffsets(queues)
	if c.loaded[&c.topics] || c.topics.Table.Len() > 0 {
		c.compareTopics(queues, slowest)
	} else {
		c.checkTopicsExist(samples)
	}
	return nil
}

func (c *checkConfig) load(t config.Table) error {
	intact := true
	err := c.dir.loadTable(t, func(f Finding) {
		intact = false
		c.out.report(f)
	})
	c.loaded[t] = err == nil && intact && c.checkHasTable(t.File())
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

// checkOtherFiles looks for other JSON files that a power cut left empty, truncated or full of NUL bytes.
func (c *checkConfig) checkOtherFiles(ctx context.Context) error {
	entries, err := c.dir.list(configDir)
	if err != nil {
		return c.out.handleError(ctx, err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.name, ".json") || !e.info.Mode().IsRegular() || tableIn(e.name) != "" {
			continue
		}
		name := path.Join(configDir, e.name)
		b, err := c.dir.readPrefix(name, maxConfig)
		b = bytes.TrimSpace(bytes.TrimPrefix(b, []byte("\uFEFF")))
		bad := Finding{Kind: BadFile, Severity: Warning, File: name, Expected: "JSON"}
		switch {
		case err != nil:
			if err := c.out.handleError(ctx, err); err != nil {
				return err
			}
		case len(b) == 0 || b[0] == 0:
			bad.Found, bad.Text = "no bytes, or NUL bytes", "the file holds no JSON"
			c.out.report(bad)
		case b[0] != '{' && b[0] != '[' || e.info.Size() <= maxConfig && (len(b) == 1 || b[len(b)-1] != b[0]+2): // '{'+2 is '}', '['+2 is ']'
			bad.Found, bad.Text = "text that does not begin or end as JSON", "the file is not JSON, or is truncated"
			c.out.report(bad)
		}
	}
	return nil
}

// tableIn returns the name of the table in a config file, or "" if the check does not load that file.
func tableIn(name string) string {
	return map[string]string{
		"topics.json": "topicConfigTable", "subscriptionGroup.json": "subscriptionGroupTable", "consumerOffset.json": "offsetTable", "delayOffset.json": "offsetTable",
	}[name]
}

// checkHasTable reports whether a file contains its table. RocketMQ always writes the table, so other content gets a
// finding: the file was probably overwritten with a different one.
func (c *checkConfig) checkHasTable(name string) bool {
	table := tableIn(path.Base(name))
	text, _ := c.dir.readPrefix(name, maxConfig)                                                         // a missing file has no table
	if len(text) == maxConfig || bytes.Contains(bytes.ReplaceAll(text, []byte{0}, nil), []byte(table)) { // UTF-16 has NULs
		return true
	}
	if bytes.ContainsRune(text, ':') {
		c.out.report(Finding{
			Kind: BadFile, Severity: Warning, File: name, Expected: "the table " + table, Found: "other JSON",
			Text: "the file has no table " + table + ": was it overwritten with another file?",
		})
	}
	return false
}
