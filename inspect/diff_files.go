package inspect

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/recovery"
)

// The kinds that [Diff] reports for config files and the checkpoint.
const (
	// ConfigDiffers: a config file has different values in the two stores.
	ConfigDiffers Kind = "config differs"
	// CheckpointDiffers: the checkpoints hold different times.
	CheckpointDiffers Kind = "checkpoint differs"
)

// FileDiff describes a config file or checkpoint that differs between two stores.
type FileDiff struct {
	File string `json:"file"`
	// Only is "first" or "second" if just that store has the file, and empty otherwise.
	Only string `json:"only,omitempty"`
	// Values lists up to 100 differing values, sorted by path. Count is their total, or 0 if a file could not be parsed.
	Values []ValueDiff `json:"values,omitempty"`
	Count  int         `json:"count"`
}

// ValueDiff is one differing value. First or Second is empty if that store lacks the value.
type ValueDiff struct {
	Path   string `json:"path"`
	First  string `json:"first"`
	Second string `json:"second"`
}

// Limits for the values in a FileDiff and in the text of its finding.
const (
	maxValueDiffs   = 100
	maxValuesInText = 3
)

// configFiles lists the JSON files under config, except rocketstore's own notes.
func (d *Dir) configFiles() ([]string, error) {
	entries, err := d.list(configDir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		name := path.Join(configDir, e.name)
		if strings.HasSuffix(e.name, ".json") && e.info.Mode().IsRegular() && !strings.HasPrefix(e.name, "rocketstore") {
			names = append(names, name)
		}
	}
	return names, nil
}

// files compares the files under config, if both stores have some, and the checkpoint.
func (d *differ) files(ctx context.Context) error {
	here, err := d.a.configFiles()
	if err != nil {
		return err
	}
	there, err := d.b.configFiles()
	if err != nil {
		return err
	}
	if len(here) > 0 && len(there) > 0 {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(here), there...)))) {
			if err := ctx.Err(); err != nil {
				return err
			}
			d.configFile(name, slices.Contains(here, name), slices.Contains(there, name))
		}
	}
	if d.a.exists(recovery.CheckpointFile) && d.b.exists(recovery.CheckpointFile) {
		return d.checkpoints()
	}
	return nil
}

// configFile compares one config file. Different progress is only Info. So is a file in just one store, because the
// other store may never have needed it.
func (d *differ) configFile(name string, here, there bool) {
	f := Finding{Kind: ConfigDiffers, Severity: Warning, File: name}
	switch {
	case !there:
		f.Kind, f.Severity, f.Text = OnlyHere, Info, "the second does not have the file"
		d.addFile(f, FileDiff{File: name, Only: "first"})
		return
	case !here:
		f.Kind, f.Severity, f.Text = OnlyThere, Info, "the first does not have the file"
		d.addFile(f, FileDiff{File: name, Only: "second"})
		return
	}
	first, err := d.a.readConfig(name)
	if err != nil {
		f.Kind, f.Severity, f.Text = Unreadable, Error, "in the first: "+err.Error()
		d.addFile(f, FileDiff{File: name})
		return
	}
	second, err := d.b.readConfig(name)
	if err != nil {
		f.Kind, f.Severity, f.Text = Unreadable, Error, "in the second: "+err.Error()
		d.addFile(f, FileDiff{File: name})
		return
	}
	if bytes.Equal(first, second) {
		return
	}
	out := FileDiff{File: name}
	left, wrong := config.Values(name, first)
	right, err := config.Values(name, second)
	switch {
	case wrong != nil:
		f.Found = wrong.Error()
		f.Text = "the bytes differ, and the first cannot be parsed: " + f.Found
	case err != nil:
		f.Found = err.Error()
		f.Text = "the bytes differ, and the second cannot be parsed: " + f.Found
	default:
		out.compare(left, right)
		if out.Count == 0 {
			return // only order, white space or dataVersion differ
		}
		f.Text = out.text()
	}
	switch name {
	case config.ConsumerOffsetsFile, (&config.DelayOffsets{}).File(), config.LMQOffsetsFile:
		if out.Count > 0 {
			f.Severity = Info
		}
	}
	d.addFile(f, out)
}

// addFile records and reports a differing file.
func (d *differ) addFile(f Finding, diff FileDiff) {
	d.out.Files = append(d.out.Files, diff)
	if f.Severity != Info {
		d.out.Findings++
	}
	d.report(f)
}

// readConfig returns the content of a config file of at most maxConfig bytes.
func (d *Dir) readConfig(name string) ([]byte, error) {
	f, err := d.open(name)
	if err != nil {
		return nil, err
	}
	defer f.close()
	return safefile.ReadAll(name, io.NewSectionReader(f, 0, f.size), f.size, maxConfig)
}

// compare records the differing values. It ignores dataVersion, which only counts changes.
// An empty table equals a missing one.
func (f *FileDiff) compare(left, right map[string]string) {
	paths := maps.Clone(left)
	maps.Copy(paths, right)
	for _, p := range slices.Sorted(maps.Keys(paths)) {
		if cmp.Or(left[p], "{}") == cmp.Or(right[p], "{}") || strings.HasPrefix(p, "dataVersion.") {
			continue
		}
		if f.Count++; len(f.Values) < maxValueDiffs {
			f.Values = append(f.Values, ValueDiff{p, left[p], right[p]})
		}
	}
}

// text names the first values that differ.
func (f *FileDiff) text() string {
	var b strings.Builder
	b.WriteString(countText(int64(f.Count), "value differs", "values differ"))
	for i, v := range f.Values[:min(len(f.Values), maxValuesInText)] {
		sep := ", "
		if i == 0 {
			sep = ": "
		}
		fmt.Fprintf(&b, "%s%s (%s, in the second %s)", sep, v.Path, cmp.Or(v.First, "missing"), cmp.Or(v.Second, "missing"))
	}
	if more := f.Count - maxValuesInText; more > 0 {
		fmt.Fprintf(&b, ", and %d more", more)
	}
	return b.String()
}

// checkpoints compares the checkpoints, which usually differ.
func (d *differ) checkpoints() error {
	var points [2]recovery.Checkpoint
	for i, dir := range []*Dir{d.a, d.b} {
		p, damaged, err := recovery.ReadCheckpoint(dir.mapped())
		if err != nil {
			return err
		}
		if f, ok := corruption(damaged, BadFile); ok {
			f.Severity, f.Text = Warning, fmt.Sprintf("in the %s store: %s", []string{"first", "second"}[i], f.Text)
			d.addFile(f, FileDiff{File: recovery.CheckpointFile})
			return nil
		}
		points[i] = p
	}
	out := FileDiff{File: recovery.CheckpointFile}
	out.compare(checkpointValues(points[0]), checkpointValues(points[1]))
	if out.Count > 0 {
		d.addFile(Finding{Kind: CheckpointDiffers, Severity: Info, File: recovery.CheckpointFile, Text: out.text()}, out)
	}
	return nil
}

func checkpointValues(p recovery.Checkpoint) map[string]string {
	return map[string]string{
		"log": timeText(p.Physic), "queues": timeText(p.Logics), "index": timeText(p.Index),
		"masterFlushed": decimal(p.MasterFlushed), "confirmOffset": decimal(p.ConfirmOffset),
	}
}

// values compares the values of two stores. Their records may have left the log.
func (d *differ) values(ctx context.Context) error {
	var sides [2]map[string]string
	for i, dir := range []*Dir{d.a, d.b} {
		c, err := dir.Catalog(ctx, d.damageReporter(dir))
		if err != nil {
			return err
		}
		sides[i] = map[string]string{}
		for e := range c.Values("") {
			sides[i]["value "+e.Name] = fmt.Sprintf("%d bytes, xxh64 %016x", len(e.Value), xxhash.Sum64String(e.Value))
		}
	}
	out := FileDiff{File: catalog.BaseFile}
	if out.compare(sides[0], sides[1]); out.Count > 0 {
		d.addFile(Finding{Kind: ConfigDiffers, Severity: Warning, File: out.File, Text: out.text()}, out)
	}
	return nil
}
