package tiered

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// CopyFolder is where the copy of a store gets the tiered storage that lay outside.
const CopyFolder = "tiered"

// Listed returns the size that the metadata has for a file. If the metadata is unusable, every file counts as listed.
func (d *Dir) Listed(f File) (size int64, ok bool) {
	for _, l := range d.listed[folder{f.Queue, f.Kind}] {
		if l.start == f.Start && d.current {
			return l.size, true
		}
	}
	return f.Size, !d.current
}

// RootInCopy returns the path for [Dir.Root] in a copy of the store, at which [Open] finds it.
func (d *Dir) RootInCopy() string {
	if d.Inside() || d.root == "" {
		return d.root
	}
	if inside, _ := Open(d.store, Options{}); inside != nil && inside.root != "" { // two would be ambiguous
		return inside.root
	}
	full, _ := filepath.Abs(d.Show(d.root))
	cluster, broker := filepath.Base(filepath.Dir(full)), filepath.Base(full)
	if m, _ := loadMetadata(d.store); m.brokers[broker] == nil {
		for broker = range m.brokers {
			if slices.Equal(m.brokers[broker].queues(), d.listed.queues()) {
				break
			}
		}
	}
	if !isCluster(cluster) {
		return path.Join(CopyFolder, BrokerFolder("DefaultCluster", broker))
	}
	return path.Join(CopyFolder, cluster, broker)
}

// AllFiles lists every file below [Dir.Root], with only Size and a Path relative to that. It measures units before their records,
// so copies of these sizes fit together although a broker uploads.
func (d *Dir) AllFiles() ([]File, error) {
	if d.root == "" {
		return nil, nil
	}
	const levels = 4 // topic, queue, kind, file
	return d.filesBelow(".", levels)
}

func (d *Dir) filesBelow(dir string, levels int) (files []File, _ error) {
	entries, err := d.fsys.ReadDir(path.Join(d.root, dir))
	if err != nil {
		return nil, err
	}
	for _, e := range slices.Backward(entries) {
		name, link := path.Join(dir, e.Name()), e.Type() == fs.ModeSymlink
		linkedFolder := link && levels > 1
		more := []File{{Path: name}}
		switch {
		case name == "lost+found":
			continue
		case e.IsDir() || linkedFolder:
			more, err = d.filesBelow(name, levels-1)
		case e.Type().IsRegular() || link:
			more[0].Size, err = safefile.Size(d.fsys, path.Join(d.root, name))
		default:
			continue
		}
		if err == nil {
			files = append(files, more...)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// CheckSlots compares the slots of an uploaded index with the hashes of its items. Damage is a [*mappedfile.CorruptError].
func (x *Index) CheckSlots(r io.ReaderAt) error {
	if x.Local {
		return nil
	}
	end := x.itemAt(int64(x.Items) + 1)
	slots, items, b, at := buffered(r, IndexHeaderSize, x.itemAt(1)), buffered(r, x.itemAt(1), end), make([]byte, ItemSize), x.itemAt(1)
	for slot := range x.Slots {
		if err := x.fill(slots, b[:SlotSize]); err != nil {
			return err
		}
		first, length := int64(int32At(b, 0)), int64(int32At(b, 4))
		namesNextItems := first == at && length > 0 && length%ItemSize == 0 && at+length <= end
		if length != 0 && !namesNextItems {
			return x.corrupt(IndexHeaderSize+slot*SlotSize, "slot %d names %d bytes at %d, but the next item is at %d", slot, length, first, at)
		}
		for ; length > 0; at, length = at+ItemSize, length-ItemSize {
			if err := x.fill(items, b); err != nil {
				return err
			}
			if hash := int64(int32At(b, 0)); hash%x.Slots != slot {
				return x.corrupt(at, "an item with the hash %d lies in slot %d of %d", hash, slot, x.Slots)
			}
		}
	}
	if at != end {
		return x.corrupt(at, "no slot leads to the last %d items", (end-at)/ItemSize)
	}
	return nil
}
