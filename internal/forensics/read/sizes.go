package read

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Sizes holds the segment sizes in bytes and the shape of the index. A field is 0 if no file reveals it.
type Sizes struct {
	CommitLog    int64 `json:"commitLogFile"`
	Queue        int64 `json:"consumeQueueFile"`
	Extension    int64 `json:"consumeQueueExtFile"`
	BatchQueue   int64 `json:"batchConsumeQueueFile"`
	StateTable   int64 `json:"stateTableFile"`
	RedoLog      int64 `json:"redoLogFile"`
	IndexSlots   int32 `json:"indexSlots"`
	IndexEntries int32 `json:"indexEntries"`
}

// sizedFiles links a field of Sizes to the files that it describes.
type sizedFiles struct {
	size  *int64
	files func() ([]derive.Segment, error)
}

// kinds returns the segment size fields of s with their files.
func (d *Dir) kinds(s *Sizes) []sizedFiles {
	folder := func(dir string) func() ([]derive.Segment, error) {
		return func() ([]derive.Segment, error) { return d.ListSegments(dir, finding.Ignore) }
	}
	tree := func(root string) func() ([]derive.Segment, error) {
		return func() ([]derive.Segment, error) {
			queues, _, err := d.Stored().QueueTree(root, QueueFilter{}, finding.Ignore)
			var all []derive.Segment
			for _, q := range queues {
				all = append(all, q.Segments...)
			}
			return all, err
		}
	}
	return []sizedFiles{
		{&s.CommitLog, func() ([]derive.Segment, error) { return d.LogSegments(finding.Ignore) }},
		{&s.Queue, tree(derive.QueueDir)},
		{&s.Extension, tree(derive.ExtensionDir)},
		{&s.BatchQueue, tree(derive.BatchQueueDir)},
		{&s.StateTable, folder(derive.StateTableDir)},
		{&s.RedoLog, folder(derive.RedoLogDir)},
	}
}

// Sizes infers the segment sizes from file names and lengths, and the index shape from its chains. On read errors it
// still returns the sizes that it found.
func (d *Dir) Sizes() (Sizes, error) {
	var s Sizes
	var errs []error
	for _, k := range d.kinds(&s) {
		files, err := k.files()
		*k.size, errs = derive.CommonSize(files).Bytes, append(errs, err)
		if k.size == &s.CommitLog {
			s.CommitLog = d.logSize(files)
		}
	}
	for x, err := range indexfile.All(context.Background(), d.Tree, finding.Ignore) {
		if err == nil && (x.Known || s.IndexSlots == 0) {
			s.IndexSlots, s.IndexEntries = x.Shape.Slots, x.Shape.Entries
		}
		errs = append(errs, err)
	}
	return s, errors.Join(errs...)
}

// Require verifies that the files have the wanted sizes. It ignores zero fields. The error joins one
// [*mappedfile.CorruptError] per mismatch, with the file and both sizes.
func (d *Dir) Require(want Sizes) error {
	var errs []error
	want.Queue += (consumequeue.UnitSize - want.Queue%consumequeue.UnitSize) % consumequeue.UnitSize // as RocketMQ does
	for _, k := range d.kinds(&want) {
		if *k.size == 0 {
			continue
		}
		files, err := k.files()
		errs = append(errs, err)
		if s, bad := findOtherSize(files, *k.size, k.size == &want.CommitLog); bad {
			errs = append(errs, contradiction(s.File, "%d bytes, %d asked for", s.Length, *k.size))
		}
	}
	return errors.Join(append(errs, d.requireIndex(want))...)
}

// findOtherSize returns a segment that was created with a different size. With mayBeShort, it accepts a short last
// segment.
func findOtherSize(files []derive.Segment, size int64, mayBeShort bool) (derive.Segment, bool) {
	inferred := derive.CommonSize(files).Bytes
	if inferred == size {
		return derive.Segment{}, false
	}
	for i, s := range files {
		short := mayBeShort && i == len(files)-1 && s.Length < size && s.Start%size == 0
		if s.Length == inferred && !short && s.Length != size {
			return s, true
		}
	}
	return derive.Segment{}, false
}

// requireIndex compares the shape of the index.
func (d *Dir) requireIndex(want Sizes) error {
	if want.IndexSlots == 0 && want.IndexEntries == 0 {
		return nil
	}
	var errs []error
	for x, err := range indexfile.All(context.Background(), d.Tree, finding.Ignore) {
		if err != nil {
			errs = append(errs, err)
			continue
		}
		asked := index.Shape{Slots: want.IndexSlots, Entries: want.IndexEntries}
		switch {
		case !x.Known && asked.Slots > 0 && asked.Entries > 0 && asked.Size() != x.Size:
			errs = append(errs, contradiction(x.File, "%d bytes, %d for %d slots and %d entries asked for",
				x.Size, asked.Size(), asked.Slots, asked.Entries))
		case x.Known && asked.Slots > 0 && asked.Slots != x.Shape.Slots:
			errs = append(errs, contradiction(x.File, "%d slots, %d asked for", x.Shape.Slots, asked.Slots))
		case x.Known && asked.Entries > 0 && asked.Entries != x.Shape.Entries:
			errs = append(errs, contradiction(x.File, "%d entries, %d asked for", x.Shape.Entries, asked.Entries))
		}
	}
	return errors.Join(errs...)
}

func contradiction(file, format string, args ...any) error {
	return &mappedfile.CorruptError{File: file, Err: fmt.Errorf(format, args...)}
}
