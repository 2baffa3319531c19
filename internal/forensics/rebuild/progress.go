package rebuild

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/timerlog"
)

// These files exist in the target only until the rebuild is complete.
const (
	progressFile = "rebuild.progress"
	lockFile     = "rebuild.lock"
)

// ErrCannotResume means that an interrupted rebuild does not fit the log or the options, or that its files are damaged.
var ErrCannotResume = errors.New("the interrupted rebuild cannot be resumed")

// progress is the content of progressFile. It describes the target at a moment when all of it was synced.
type progress struct {
	Options       Options               `json:"options"` // with the dialect and sizes filled in
	Log           sourceLog             `json:"log"`
	Records       int64                 `json:"records"`
	LastStoreTime int64                 `json:"lastStoreTime"`
	Findings      []finding.Finding     `json:"findings"`
	Files         map[string]fileExtent `json:"files"`
	IndexMark     *index.Mark           `json:"indexMark"`
	// FirstTimer is the physical offset of the first record of the timer topic.
	FirstTimer *int64 `json:"firstTimer,omitempty"`
}

// fileExtent describes a rebuilt file: only zeros follow its used bytes.
type fileExtent struct {
	Used   int64  `json:"used"`
	Size   int64  `json:"size"`
	Header []byte `json:"header,omitempty"` // of an index file, where later entries overwrite it
}

// checkTarget returns an error unless a directory is empty or holds an interrupted rebuild.
func checkTarget(to mappedfile.FS) error {
	entries, err := volume.List(to.ReadDir, ".")
	if err != nil {
		return err
	}
	allowed := []string{lockFile, SummaryFile + ".tmp"}
	var saved summary
	unfinished := readJSON(to, SummaryFile, &saved) == nil && saved.Unfinished
	if unfinished {
		allowed = append(allowed, SummaryFile, progressFile, progressFile+".tmp", derive.QueueDir, derive.IndexDir, derive.TransactionDir, derive.CheckpointFile,
			derive.ConfigDir, timerlog.Dir, timerlog.WheelFile)
	}
	for _, e := range entries {
		if temporary := unfinished && layout.Of(e.Name()).Is(layout.Transient); !temporary && !slices.Contains(allowed, e.Name()) {
			return errors.New("the target directory is not empty and holds no rebuild to resume; if it holds a finished rebuild, swap that in, otherwise choose a new directory")
		}
	}
	return nil
}

// loadProgress returns the saved progress, or that of a new rebuild.
func loadProgress(to mappedfile.FS, o Options) (*progress, error) {
	p := &progress{}
	switch err := readJSON(to, progressFile, p); {
	case errors.Is(err, fs.ErrNotExist):
		return &progress{Options: o, Log: sourceLog{Next: o.From}}, nil
	case err != nil:
		return nil, cannotResume("%s: %v", progressFile, err)
	}
	was := &p.Options
	if o.Timers && o.Queues && !was.Timers { // an older release began the rebuild, and did not look for timers
		o.Timers = false
	}
	switch {
	case was.Derived != o.Derived || was.From != o.From || was.To != o.To || was.Tree() != o.Tree():
		return nil, cannotResume("it rebuilds another part of the store and resumes only with its first arguments")
	case was.Dialect != o.Dialect || was.Sizes != o.Sizes || was.DelayLevels != o.DelayLevels:
		return nil, cannotResume("it uses another dialect, other file sizes or other delay levels")
	}
	p.Options = o
	return p, nil
}

// maxProgress bounds the bytes of a rebuild's summary and of its progress file.
const maxProgress = 256 << 20

func readJSON(fsys mappedfile.FS, name string, v any) error {
	b, err := safefile.Read(fsys, name, maxProgress)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

func writeJSON(fsys mappedfile.FS, name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return safefile.Replace[mappedfile.File](fsys, name, append(b, '\n'), 0o640)
}

// saveDue reports whether enough of the log has passed since the last save. A save writes at least a page per queue, so
// the default distance grows with their number.
func (b *builder) saveDue() bool {
	every := b.progress.Options.SaveEvery
	if every <= 0 {
		every = 256<<20 + int64(len(b.progress.Files)+len(b.progress.Log.Segments))*(128<<10)
	}
	return b.progress.Log.Next-b.savedAt >= every
}

// save syncs the rebuilt files and then records how far they reach.
func (b *builder) save(ctx context.Context) error {
	for _, s := range b.sinks {
		if err := s.Sync(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}
	p := b.progress
	p.Files, b.savedAt = make(map[string]fileExtent), p.Log.Next
	if b.queues != nil {
		for q := range b.queues.All() {
			_, end := q.Bounds()
			p.addSegments(q.Segments(), end*consumequeue.UnitSize)
		}
	}
	if b.redo != nil {
		_, end := b.redo.Bounds()
		p.addSegments(b.redo.Segments(), end*redolog.UnitSize)
	}
	if b.index != nil {
		if err := p.addIndex(b.to, b.index); err != nil {
			return err
		}
	}
	if b.overlaps {
		return nil // an offset does not tell how much of such a log was read, so the next run starts over
	}
	return writeJSON(b.to, progressFile, p)
}

func (p *progress) addSegments(segs []mappedfile.SegmentInfo, end int64) {
	for _, s := range segs {
		if s.Start < end {
			p.Files[s.Name] = fileExtent{Used: min(end-s.Start, s.Length), Size: s.Length}
		}
	}
}

func (p *progress) addIndex(to mappedfile.FS, x *index.Index) (err error) {
	for _, info := range x.Files() {
		name := path.Join(derive.IndexDir, info.Name)
		e := fileExtent{Used: index.HeaderSize, Size: info.Size(), Header: make([]byte, index.HeaderSize)}
		if info.Header.Keys() > 0 {
			e.Used = e.Size - int64(info.Entries-info.Header.IndexCount)*index.EntrySize
		}
		if err := derive.ReadPadded(to, name, e.Header, 0); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		p.Files[name] = e
	}
	p.IndexMark, err = x.Mark()
	return err
}
