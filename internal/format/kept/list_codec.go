package kept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const listMagic = "RSKEPT01"

// largest limits each number of a list, so that sums and products of them cannot overflow.
const largest = 1 << 56

// Encode returns the content of the list's file. It has the list twice, because no record can be found without it.
func (l *List) Encode() []byte {
	b := appendNumbers([]byte(listMagic), l.Boundary, int64(len(l.Files)))
	for _, f := range l.Files {
		b = appendNumbers(b, f.Number, f.From, f.To, f.Bytes, f.Dead, f.Units, f.Keys)
		b = binary.AppendUvarint(b, f.Sum)
	}
	for _, name := range l.SortedQueues() {
		q, end := l.Queues[name], int64(0)
		b = append(appendNumbers(b, int64(len(name.Topic))), name.Topic...)
		b = appendNumbers(b, int64(name.ID), q.First, int64(len(q.Runs)))
		for _, r := range q.Runs {
			b = appendNumbers(b, r.From-end, r.To-r.From, int64(l.places[r.File]), r.Row)
			end = r.To
		}
	}
	return slices.Repeat(codec.AppendCRC(b, 0), 2)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// Sum identifies the list with its files. It is 0 if nothing is kept.
func (l *List) Sum() uint64 {
	if l.IsEmpty() {
		return 0
	}
	return xxhash.Sum64(l.Encode()) | 1
}

// DecodeList reads the result of [List.Encode]. One sound half is enough.
func DecodeList(content []byte) (*List, error) {
	b, ok := codec.CutCRC(content[:len(content)/2])
	if !ok {
		b, ok = codec.CutCRC(content[len(content)/2:])
	}
	if !ok {
		return nil, damagedList(errors.New("both copies of the list have a wrong checksum"))
	}
	r := listReader{codec.NewReader(b)}
	r.Require(string(r.Bytes(uint64(len(listMagic)))) == listMagic)
	boundary := r.number(0, largest)
	files := r.files(boundary)
	queues := map[names.Queue]Queue{}
	for r.More() {
		name := names.Queue{Topic: string(r.Bytes(r.Uvarint(math.MaxInt16))), ID: int32(r.number(0, math.MaxInt32))}
		_, repeated := queues[name]
		r.Require(!repeated)
		queues[name] = Queue{First: r.number(0, math.MaxInt64), Runs: r.runs(files)}
	}
	if err := r.Err(); err != nil {
		return nil, damagedList(err)
	}
	return NewList(boundary, files, queues), nil
}

func damagedList(cause error) error {
	return &mappedfile.CorruptError{File: layout.KeptList, Err: cause}
}

type listReader struct{ codec.Reader }

func (r *listReader) number(least, most int64) int64 {
	n := int64(r.Uvarint(math.MaxInt64))
	r.Require(least <= n && n <= most)
	return n
}

func (r *listReader) files(boundary int64) (files []File) {
	end, seen := int64(0), map[int64]bool{}
	for n := r.number(0, largest); n > 0 && r.Err() == nil; n-- {
		f := File{Number: r.number(0, largest), From: r.number(end, boundary), To: r.number(end, boundary)}
		f.Bytes, f.Dead = r.number(0, largest), r.number(0, largest)
		f.Units, f.Keys, f.Sum = r.number(1, math.MaxUint32), r.number(0, largest), r.Uvarint(math.MaxUint64)
		r.Require(f.From < f.To && !seen[f.Number])
		files, end, seen[f.Number] = append(files, f), f.To, true
	}
	return files
}

func (r *listReader) runs(files []File) (runs []Run) {
	end := int64(0)
	for n := r.number(1, largest); n > 0; n-- {
		from := end + r.number(0, math.MaxInt64-math.MaxUint32-end)
		length, place := r.number(1, math.MaxUint32), r.number(0, int64(len(files))-1)
		if r.Err() != nil {
			return nil
		}
		end = from + length
		runs = append(runs, Run{Span{from, end}, files[place].Number, r.number(0, files[place].Units-length)})
	}
	return runs
}

// ReadList returns the list of a store, which is empty if it has no kept files.
func ReadList(fsys mappedfile.FS) (*List, error) {
	entries, _ := fsys.ReadDir(layout.CommitLog) // first, because a writer makes the list before the first file
	content, err := safefile.Read(fsys, layout.KeptList, layout.Limit(layout.KeptList))
	if err == nil {
		return DecodeList(content)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if number, ok := ParseName(e.Name()); ok {
			if exists, _ := safefile.Exists(fsys, Name(number)); exists {
				return nil, damagedList(fmt.Errorf("the list is missing, but %s needs it", e.Name()))
			}
		}
	}
	return NewList(0, nil, nil), nil
}
