package diff

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// File describes a config file or checkpoint that differs between two stores.
type File struct {
	File string `json:"file"`
	// Only is "first" or "second" if just that store has the file, and empty otherwise.
	Only string `json:"only,omitempty"`
	// Values lists up to 100 differing values, sorted by path. Count is their total, or 0 if a file could not be parsed.
	Values []Value `json:"values,omitempty"`
	Count  int     `json:"count"`
}

// Value is one differing value. First or Second is empty if that store lacks the value.
type Value struct {
	Path   string `json:"path"`
	First  string `json:"first"`
	Second string `json:"second"`
}

// Limits for the values in a File and in the text of its finding.
const (
	maxValueDiffs   = 100
	maxValuesInText = 3
)

var sideNames = [2]string{"first", "second"}

// configFiles lists the JSON files under config, except those that only rocketstore writes.
func configFiles(d *read.Dir) ([]string, error) {
	entries, err := d.List(derive.ConfigDir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		name := path.Join(derive.ConfigDir, e.Name)
		if strings.HasSuffix(e.Name, ".json") && e.Info.Mode().IsRegular() && layout.Of(name).Owner != layout.Ours {
			names = append(names, name)
		}
	}
	return names, nil
}

// files compares the files under config, if both stores have some, and the checkpoint.
func (d *differ) files(ctx context.Context) error {
	here, err := configFiles(d.a)
	if err != nil {
		return err
	}
	there, err := configFiles(d.b)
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
	if d.a.Exists(derive.CheckpointFile) && d.b.Exists(derive.CheckpointFile) {
		return d.checkpoints()
	}
	return nil
}

// configFile compares one config file. Different progress is only Info. So is a file in just one store, because the
// other store may never have needed it.
func (d *differ) configFile(name string, here, there bool) {
	f := finding.Finding{Kind: ConfigDiffers, Severity: finding.Warning, File: name}
	switch {
	case !there:
		f.Kind, f.Severity, f.Text = OnlyHere, finding.Info, "the second does not have the file"
		d.addFile(f, File{File: name, Only: "first"})
		return
	case !here:
		f.Kind, f.Severity, f.Text = OnlyThere, finding.Info, "the first does not have the file"
		d.addFile(f, File{File: name, Only: "second"})
		return
	}
	first, firstErr := d.a.ReadConfig(name)
	second, secondErr := d.b.ReadConfig(name)
	for i, err := range []error{firstErr, secondErr} {
		if err != nil {
			f.Kind, f.Severity, f.Text = finding.Unreadable, finding.Error, "in the "+sideNames[i]+": "+err.Error()
			d.addFile(f, File{File: name})
			return
		}
	}
	if bytes.Equal(first, second) {
		return
	}
	out := File{File: name}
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
			f.Severity = finding.Info
		}
	}
	d.addFile(f, out)
}

// addFile records and reports a differing file.
func (d *differ) addFile(f finding.Finding, diff File) {
	d.out.Files = append(d.out.Files, diff)
	if f.Severity != finding.Info {
		d.out.Findings++
	}
	d.report(f)
}

// compare records the differing values. It ignores dataVersion, which only counts changes.
// An empty table equals a missing one.
func (f *File) compare(left, right map[string]string) {
	paths := maps.Clone(left)
	maps.Copy(paths, right)
	for _, p := range slices.Sorted(maps.Keys(paths)) {
		if cmp.Or(left[p], "{}") == cmp.Or(right[p], "{}") || strings.HasPrefix(p, "dataVersion.") {
			continue
		}
		f.Count++
		if len(f.Values) < maxValueDiffs {
			f.Values = append(f.Values, Value{p, left[p], right[p]})
		}
	}
}

// text names the first values that differ.
func (f *File) text() string {
	var values []string
	for _, v := range f.Values[:min(len(f.Values), maxValuesInText)] {
		values = append(values, fmt.Sprintf("%s (%s, in the second %s)", v.Path, cmp.Or(v.First, "missing"), cmp.Or(v.Second, "missing")))
	}
	if more := f.Count - maxValuesInText; more > 0 {
		values = append(values, fmt.Sprintf("and %d more", more))
	}
	return finding.Count(int64(f.Count), "value differs", "values differ") + ": " + strings.Join(values, ", ")
}

// checkpoints compares the checkpoints, which usually differ.
func (d *differ) checkpoints() error {
	var points [2]recovery.Checkpoint
	for i, dir := range []*read.Dir{d.a, d.b} {
		p, damaged, err := recovery.ReadCheckpoint(dir.Mapped())
		if err != nil {
			return err
		}
		if f, ok := finding.OfCorruption(damaged, finding.BadFile); ok {
			f.Severity, f.Text = finding.Warning, fmt.Sprintf("in the %s store: %s", sideNames[i], f.Text)
			d.addFile(f, File{File: derive.CheckpointFile})
			return nil
		}
		points[i] = p
	}
	out := File{File: derive.CheckpointFile}
	out.compare(checkpointValues(points[0]), checkpointValues(points[1]))
	if out.Count > 0 {
		d.addFile(finding.Finding{Kind: CheckpointDiffers, Severity: finding.Info, File: derive.CheckpointFile, Text: out.text()}, out)
	}
	return nil
}

func checkpointValues(p recovery.Checkpoint) map[string]string {
	return map[string]string{
		"log": finding.Time(p.Physic), "queues": finding.Time(p.Logics), "index": finding.Time(p.Index),
		"masterFlushed": finding.Decimal(p.MasterFlushed), "confirmOffset": finding.Decimal(p.ConfirmOffset),
	}
}

// values compares the values of two stores. Their records may have left the log.
func (d *differ) values(ctx context.Context) error {
	var sides [2]map[string]string
	for i, dir := range []*read.Dir{d.a, d.b} {
		c, err := removal.ReadCatalog(ctx, dir, d.damageReporter(dir))
		if err != nil {
			return err
		}
		sides[i] = map[string]string{}
		for e := range c.Values("") {
			sides[i]["value "+e.Name] = fmt.Sprintf("%d bytes, xxh64 %016x", len(e.Value), xxhash.Sum64String(e.Value))
		}
	}
	out := File{File: catalog.BaseFile}
	out.compare(sides[0], sides[1])
	if out.Count > 0 {
		d.addFile(finding.Finding{Kind: ConfigDiffers, Severity: finding.Warning, File: out.File, Text: out.text()}, out)
	}
	return nil
}
