package pack

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/codec"
)

// Row describes the records of one queue in one block. The bounds are inclusive, and hold whatever the records state.
type Row struct {
	Topic        []byte
	QueueID      int32
	Block        int
	First, Last  int64 // lowest and highest queue offset
	Oldest, Time int64 // lowest and highest store time, in ms
}

// rowWriter encodes the rows of a directory. Each number is a difference, which may wrap around.
type rowWriter struct {
	out         []byte
	row, before Row
	open        bool // row has a record
}

// add counts a record, which may start a queue.
func (w *rowWriter) add(r *commitlog.Record, block int, starts bool) {
	row := &w.row
	if starts || block != row.Block {
		w.flush()
		*row, w.open = Row{r.Topic, r.QueueID, block, r.QueueOffset, r.QueueOffset, r.StoreTimestamp, r.StoreTimestamp}, true
	}
	row.First, row.Last = min(row.First, r.QueueOffset), max(row.Last, r.QueueOffset)
	row.Oldest, row.Time = min(row.Oldest, r.StoreTimestamp), max(row.Time, r.StoreTimestamp)
}

func (w *rowWriter) flush() {
	if !w.open {
		return
	}
	r, b := &w.row, &w.before
	if bytes.Equal(r.Topic, b.Topic) {
		w.out = appendNumbers(w.out, -1)
	} else {
		w.out = append(appendNumbers(w.out, int64(len(r.Topic))), r.Topic...)
	}
	w.out = appendNumbers(w.out, int64(r.QueueID-b.QueueID), int64(r.Block-b.Block), r.First-b.First, r.Last-r.First, r.Oldest-b.Oldest, r.Time-b.Time)
	w.before, w.open = *r, false
}

// nextRow turns a row into the next one.
func nextRow(f *codec.Reader, r *Row, blocks int) {
	if n := f.Varint(-1, int64(len(f.Rest()))); n >= 0 {
		r.Topic = f.Bytes(uint64(n))
	}
	r.QueueID += int32(number(f))
	r.Block += int(f.Varint(0, int64(blocks-r.Block-1)))
	r.First += number(f)
	r.Last = r.First + number(f)
	r.Oldest += number(f)
	r.Time += number(f)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func number(f *codec.Reader) int64 { return f.Varint(math.MinInt64, math.MaxInt64) }
