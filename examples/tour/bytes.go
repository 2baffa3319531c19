package main

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/txstate"
)

// purposes explains the files of a store, by the beginnings of their paths.
var purposes = map[string]string{
	"checkpoint":              "how far the files are synced",
	"commitlog/":              "a record for each message",
	"config/consumerOffset":   "how far each group has read",
	"config/delayOffset":      "progress of delayed messages",
	"config/rocketstore":      "the store's format and sizes",
	"consumequeue/":           "a queue: a unit for each message",
	"index/":                  "finds records by key",
	"lock":                    "keeps out a second writer",
	"rocketstore.reserve":     "room kept back for a full disk",
	"transaction/redolog/":    "a log to rebuild the state table",
	"transaction/statetable/": "the state of each transaction",
}

// showFiles lists a closed store. From here on, the tour uses no Store, only the files and the packages of their formats.
func showFiles(dir fs.FS) error {
	fmt.Println("\n6. Close the store. These are its files, in the format of RocketMQ 3.1.")
	return fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		const column = 44
		if len(name) > column {
			fmt.Printf("   %s\n   %*s %s\n", name, column, "", purposeOf(name))
		} else {
			fmt.Printf("   %-*s %s\n", column, name, purposeOf(name))
		}
		return nil
	})
}

func purposeOf(name string) string {
	for prefix, purpose := range purposes {
		if strings.HasPrefix(name, prefix) {
			return purpose
		}
	}
	return ""
}

// showBytes follows the committed message as a reader does: from its unit to its record. Then it shows the transaction's state.
func showBytes(dir fs.FS) error {
	fmt.Println("\n7. The bytes of \"cake\". All numbers are big-endian.")
	unit, err := showUnit(dir, 2)
	if err != nil {
		return err
	}
	if err := showRecord(dir, unit.PhysicalOffset); err != nil {
		return err
	}
	return showState(dir, 0)
}

// showUnit needs no search. All units have the same size, so the queue offset gives the place.
func showUnit(dir fs.FS, queueOffset int64) (consumequeue.Unit, error) {
	b, err := readFrom(dir, "Its unit", "consumequeue/"+topic+"/0", queueOffset*consumequeue.UnitSize)
	if err != nil {
		return consumequeue.Unit{}, err
	}
	unit, err := consumequeue.Decode(b)
	if err != nil {
		return consumequeue.Unit{}, err
	}
	b.field(8, "the record is at byte %d of the log", unit.PhysicalOffset)
	b.field(4, "and has %d bytes", unit.Size)
	b.field(8, "hash of the tag: %d", unit.TagsCode)
	return unit, nil
}

func showRecord(dir fs.FS, physicalOffset int64) error {
	b, err := readFrom(dir, "Its record", "commitlog", physicalOffset)
	if err != nil {
		return err
	}
	r, err := commitlog.Decode(b)
	if err != nil {
		return err
	}
	if err := r.Check(); err != nil {
		return err
	}
	b.field(4, "size: %d bytes", r.Size)
	b.field(4, "the magic number of a record")
	b.field(4, "CRC of the body, which matches")
	b.field(4, "queue id: %d", r.QueueID)
	b.field(4, "a flag for the producer's own use: %d", r.Flag)
	b.field(8, "queue offset: %d", r.QueueOffset)
	b.field(8, "its own place in the log: byte %d", r.PhysicalOffset)
	b.field(4, "system flag: %d, where 8 marks a commit", r.SysFlag)
	b.field(8, "born at %s", clock(time.UnixMilli(r.BornTimestamp)))
	b.field(r.BornHost.Size(), "born on %v", r.BornHost)
	b.field(8, "stored at %s", clock(time.UnixMilli(r.StoreTimestamp)))
	b.field(r.StoreHost.Size(), "stored on %v", r.StoreHost)
	b.field(4, "retries: %d", r.ReconsumeTimes)
	b.field(8, "it commits the record at byte %d", r.PreparedTransactionOffset)
	b.field(4+len(r.Body), "length and body: %q", r.Body)
	b.field(1+len(r.Topic), "length and topic: %q", r.Topic)
	b.field(2+len(r.Properties), "length and properties: %s", separators.Replace(string(r.Properties)))
	b.field(r.SealBytes(), "our seal, a checksum of all but the body")
	return nil
}

func showState(dir fs.FS, number int64) error {
	b, err := readFrom(dir, "Its state record", txstate.Dir, number*txstate.RecordSize)
	if err != nil {
		return err
	}
	state, err := txstate.Decode(b)
	if err != nil {
		return err
	}
	b.field(8, "the prepared record is at byte %d", state.CommitOffset)
	b.field(4, "and has %d bytes", state.Size)
	b.field(4, "stored at %s", clock(time.Unix(state.Seconds(), 0)))
	b.field(4, "hash of the producer group %q", producerGroup)
	b.field(4, "state: %v; only this field ever changes", state.State)
	return nil
}

// unprinted holds the bytes of a file that the tour has yet to print.
type unprinted []byte

// readFrom prints a heading, and returns the bytes of a folder's first file from an offset on.
// A file is named after the offset of its first byte, and this store is too small to have a second one.
func readFrom(dir fs.FS, heading, folder string, offset int64) (unprinted, error) {
	name := path.Join(folder, mappedfile.SegmentName(0))
	b, err := fs.ReadFile(dir, name)
	if err != nil {
		return nil, err
	}
	fmt.Printf("\n   %s, at byte %d of %s\n", heading, offset, name)
	return b[offset:], nil
}

// field prints the next size bytes, eight to a line, with their meaning beside the first line.
func (b *unprinted) field(size int, format string, args ...any) {
	meaning := fmt.Sprintf(format, args...)
	for line := range slices.Chunk((*b)[:size], 8) {
		text := fmt.Sprintf("     % -23x   %s", []byte(line), meaning)
		fmt.Println(strings.TrimRight(text, " "))
		meaning = ""
	}
	*b = (*b)[size:]
}

// separators makes the bytes between the names and values of properties readable.
var separators = strings.NewReplacer("\x01", "=", "\x02", " ")

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
