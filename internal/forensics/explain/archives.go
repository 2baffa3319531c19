package explain

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/keyindex"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// holderOf returns the directory that has a file, and its path there. A file in TieredDir may be named with or without that.
func holderOf(d *read.Dir, file string) (*read.Dir, string) {
	if _, ok := tiered.ParsePath(file); !ok || d.TieredDir == "" || d.Exists(file) {
		return d, file
	}
	root, _ := filepath.Abs(d.TieredDir) // after an error the path is empty, and Rel fails
	full, _ := filepath.Abs(file)
	if rel, err := filepath.Rel(root, full); err == nil && filepath.IsLocal(rel) {
		file = filepath.ToSlash(rel)
	}
	return d.WithFS(os.DirFS(d.TieredDir)), file
}

// archived explains a file of compacted topics or tiered storage.
func (x *explainer) archived() error {
	within := func(dir string) bool { return strings.HasPrefix(x.File, dir+"/") }
	own := func(folder string) bool { return within(compactlog.OwnRoot) && path.Base(path.Dir(x.File)) == folder }
	start, numbered := mappedfile.ParseSegmentName(strings.TrimSuffix(path.Base(x.File), ".delete"))
	switch t, uploaded := tiered.ParsePath(x.File); {
	case numbered && (within(compactlog.LogRoot) || own("log")):
		return x.copies("a compaction log", start)
	case numbered && (within(compactlog.UnitRoot) || own("units")):
		x.unit(compactlog.UnitSize, 0, "a queue file of a compaction log", func() { x.compactionUnit(start) })
	case strings.HasPrefix(x.File, compactlog.PositionFile):
		x.Notes = append(x.Notes, "for each TOPIC_QUEUE, the last queue offset that a round has covered")
		x.text()
	case within(compactlog.LogRoot) && path.Base(x.File) == archive.PlanFile:
		x.Notes = append(x.Notes, "the plan of a round: new files up to position newEnd replace the old ones up to oldEnd")
		if x.f.Size > 1<<16 { // zeros give it the length of a log file
			return x.between(0, x.f.Size, -1)
		}
		x.text()
	case own("keys"), own("words"):
		x.keyHashes()
	case within(compactlog.OwnRoot):
		x.Notes = append(x.Notes, "a file that was being created; opening the store removes it")
		return x.between(0, x.f.Size, -1)
	case uploaded && t.Kind == tiered.Records:
		return x.copies("tiered storage", t.Start)
	case uploaded && t.Kind == tiered.Units:
		x.unit(consumequeue.UnitSize, t.Start, "tiered queue "+t.Queue.String(), x.tieredUnit)
	case uploaded, within(tiered.IndexDir):
		return x.tieredIndex(path.Dir(x.File) == tiered.IndexDir)
	default:
		return fmt.Errorf("%s: %w: unknown kind of file", x.File, ErrNothingThere)
	}
	return nil
}

// copies explains a file with copies of records.
func (x *explainer) copies(of string, start int64) error {
	x.copied = true
	err := x.log(derive.Segment{File: x.File, Start: start, Length: x.f.Size})
	x.What = strings.NewReplacer("the commit log", of, "a commit log", of).Replace(x.What)
	if strings.Contains(x.What, "record of") {
		x.Notes = append(x.Notes, "its physical offset is its position here, not a place in the commit log")
	}
	return err
}

func (x *explainer) compactionUnit(start int64) {
	position, _ := x.batchFields("position", "queue offset")
	if _, ok := compactlog.DecodeUnit(x.b); ok {
		log := strings.Replace(x.File, compactlog.UnitRoot, compactlog.LogRoot, 1)
		if log == x.File {
			log = path.Join(x.File, "../../log", path.Base(x.File))
		}
		x.pointsToCopy(log, start, position)
	} else if position == -1 {
		x.Notes = append(x.Notes, "the end unit: the log continues in the next pair of files")
	}
}

func (x *explainer) tieredUnit() {
	position := x.number("position", 8, nil)
	x.number("record size", 4, nil)
	x.number("tags code", 8, nil)
	holder, name := holderOf(x.dir, x.File)
	entries, _ := fs.ReadDir(holder.FS, path.Join(name, "../..", string(tiered.Records))) // the note then says that the record is missing
	var best tiered.File
	for _, e := range entries {
		if f, ok := tiered.ParsePath(path.Join(x.File, "../..", string(tiered.Records), e.Name())); ok && best.Start <= f.Start && f.Start <= position {
			best = f
		}
	}
	x.pointsToCopy(best.Path, best.Start, position)
}

// pointsToCopy adds a note about the record at a position of an archive.
func (x *explainer) pointsToCopy(file string, start, position int64) {
	remark := fmt.Sprintf("no record starts at position %d", position)
	holder, name := holderOf(x.dir, file)
	if info, err := fs.Stat(holder.FS, name); err == nil && position >= start && position-start < info.Size() {
		if r, ok, _ := holder.RecordIn(derive.Segment{File: name, Start: start, Length: info.Size()}, position, finding.Ignore); ok {
			remark = fmt.Sprintf("the record at position %d (%s, offset %d): %s/%d/%d, %d bytes", position, file, position-start, r.Topic, r.QueueID, r.QueueOffset, r.Size)
			if r.Check() != nil {
				remark += ", damaged"
			}
		}
	}
	x.Notes = append(x.Notes, remark)
}

// row loads the row that has the requested byte, in a table that begins at a byte of the file.
func (x *explainer) row(table, size int64, format string) {
	n := (x.Offset - table) / size
	x.What = fmt.Sprintf(format, n)
	x.read(table+n*size, size)
}

func (x *explainer) tieredIndex(local bool) error {
	shape, err := tiered.ReadIndex(x.File, x.f, x.f.Size, local)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		x.Notes = append(x.Notes, err.Error())
	} else if err != nil {
		return err
	}
	items, size, slot := tiered.IndexHeaderSize+shape.Slots*tiered.SlotSize, int64(tiered.ItemSize), [2]string{"first byte of the items", "bytes of the items"}
	if local {
		size, slot = tiered.LocalItemSize, [2]string{"newest item", "unused"}
	}
	switch {
	case x.Offset < tiered.IndexHeaderSize:
		x.What = "header of a tiered index"
		x.read(0, tiered.IndexHeaderSize)
		x.number("magic", 4, hexText)
		x.number("begin time", 8, finding.Time)
		x.number("end time", 8, finding.Time)
		x.number("used slots", 4, nil)
		x.number("items", 4, nil)
	case shape.Slots <= 0:
		return fmt.Errorf("%s: %w: the file does not show how many slots it has", x.File, ErrNothingThere)
	case x.Offset < items:
		x.row(tiered.IndexHeaderSize, tiered.SlotSize, "slot %d of a tiered index")
		x.number(slot[0], 4, nil)
		x.number(slot[1], 4, nil)
	default:
		x.row(items, size, "item %d of a tiered index")
		x.number("key hash", 4, nil)
		x.number("topic id", 4, nil)
		x.number("queue id", 4, nil)
		x.number("position", 8, nil)
		x.number("record size", 4, nil)
		x.number("seconds since the file's begin", 4, nil)
		if local {
			x.number("item before it in the chain", 4, nil)
		}
	}
	return nil
}

func (x *explainer) keyHashes() {
	const hashSize = 16
	switch part, table, size := keyindex.PartAt(x.Offset, x.f.Size); part {
	case "entry":
		x.row(table, size, "entry %d of the key hashes")
		x.add("key hash", hashSize, "")
		x.number("queue offset and kind", 8, func(v int64) string { return finding.Decimal(v>>1) + [...]string{", a value", ", a deletion"}[v&1] })
	case "fence":
		x.row(table, size, "fence of page %d of the key hashes")
		x.add("first key hash", hashSize, "")
		x.number("checksum of the page", 4, hexText)
	default:
		x.What = "trailer of the key hashes"
		x.read(table, size)
		for _, name := range []string{"entries", "first queue offset", "end queue offset", "witness of the last record"} {
			x.number(name, 8, nil)
		}
		x.number("checksum", 4, hexText)
	}
	x.Notes = append(x.Notes, "the store makes this file again if it is damaged or missing")
}
