package kept

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Message is a record in one of its queues.
type Message struct {
	Queue  names.Queue
	Offset int64
	Unit   consumequeue.Unit // without its Size, which is that of Record
	Record []byte
	Keys   index.Keys // what the index has of the record
	// Damaged makes each read of the message fail, as it did in the log. Record may then be any bytes, but at least one.
	Damaged bool
}

// Writer writes one file. It holds the tables in memory until the end.
type Writer struct {
	// Runs has the messages that were added.
	Runs map[names.Queue][]Run

	file   File
	to     *bufio.Writer
	sum    *xxhash.Digest
	rows   []Row
	keys   []pair
	shared map[int64]Row // by physical offset; only the records that may have further units
	entry  []byte
}

// NewWriter begins the file with a number.
func NewWriter(to io.Writer, number int64) *Writer {
	return &Writer{
		Runs: map[names.Queue][]Run{}, file: File{Number: number, From: math.MaxInt64},
		to: bufio.NewWriterSize(to, 256<<10), sum: xxhash.New(), shared: map[int64]Row{},
	}
}

// Add adds a message. Those of one queue must come together, in the order of their offsets.
func (w *Writer) Add(m *Message) (err error) {
	row := Row{Unit: m.Unit, Position: w.file.Bytes, Sum: uint32(xxhash.Sum64(m.Record))}
	row.Size = int32(len(m.Record))
	if m.Damaged {
		row.Sum++
	}
	if earlier, ok := w.shared[row.PhysicalOffset]; ok && earlier.Sum == row.Sum {
		row.Position = earlier.Position
	} else {
		_, err = w.to.Write(m.Record)
		w.file.Bytes += int64(row.Size)
		w.addKeys(row.PhysicalOffset, &m.Keys)
		if bytes.Contains(m.Record, lightPrefix) {
			w.shared[row.PhysicalOffset] = row
		}
	}
	row.Upto = w.file.Bytes
	w.addToRuns(m)
	w.rows = append(w.rows, row)
	w.file.From, w.file.To = min(w.file.From, row.PhysicalOffset), max(w.file.To, row.PhysicalOffset+1)
	w.entry = row.appendTo(w.entry[:0])
	_, _ = w.sum.Write(w.entry) // it never fails
	return err
}

// lightPrefix occurs in each record that light queues point to, because its properties name them.
var lightPrefix = []byte(names.LightQueuePrefix)

func (w *Writer) addToRuns(m *Message) {
	runs := w.Runs[m.Queue]
	if n := len(runs); n > 0 && runs[n-1].To == m.Offset {
		runs[n-1].To++
		return
	}
	w.Runs[m.Queue] = append(runs, Run{Span{m.Offset, m.Offset + 1}, w.file.Number, int64(len(w.rows))})
}

func (w *Writer) addKeys(physical int64, k *index.Keys) {
	add := func(key []byte) {
		if len(key) > 0 {
			w.keys = append(w.keys, pair{physical, KeyHash(k.Topic, key)})
		}
	}
	add(k.UniqueKey)
	for word := range bytes.SplitSeq(k.Keys, []byte{' '}) {
		add(word)
	}
	if len(k.Tag) > 0 {
		w.entry = append(append(w.entry[:0], index.TagPrefix...), k.Tag...)
		add(w.entry)
	}
}

// Finish writes the tables, and returns the file. It does not sync.
func (w *Writer) Finish() (File, error) {
	f := w.file
	f.Units, f.Keys, f.Sum = int64(len(w.rows)), int64(len(w.keys)), w.sum.Sum64()
	if f.Units > math.MaxUint32 {
		return File{}, errors.New("too many messages for one kept file")
	}
	position := f.Bytes
	write := func(entry []byte) {
		w.entry = binary.BigEndian.AppendUint32(entry, f.sumOf(entry, position))
		_, _ = w.to.Write(w.entry) // Flush returns the error
		position += int64(len(w.entry))
	}
	places := make([]pair, len(w.rows))
	for i, row := range w.rows {
		write(row.appendTo(w.entry[:0]))
		places[i] = pair{row.PhysicalOffset, uint32(i)}
	}
	slices.SortFunc(places, func(a, b pair) int { return cmp.Or(cmp.Compare(a.physical, b.physical), cmp.Compare(a.value, b.value)) })
	slices.SortFunc(w.keys, func(a, b pair) int { return cmp.Or(cmp.Compare(a.value, b.value), cmp.Compare(a.physical, b.physical)) })
	for _, table := range [][]pair{places, w.keys} {
		for _, p := range table {
			write(p.appendTo(w.entry[:0]))
		}
	}
	return f, w.to.Flush()
}
