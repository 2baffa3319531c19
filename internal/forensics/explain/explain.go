package explain

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/timerlog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Explanation decodes the record, unit or entry at an offset of a file.
type Explanation struct {
	File string `json:"file"`
	// Offset is the requested byte. Start and Size delimit the item that contains it.
	Offset int64 `json:"offset"`
	Start  int64 `json:"start"`
	Size   int64 `json:"size"`
	// What names the item, such as "record of the commit log" or "unit 3 of queue T/0".
	What   string  `json:"what"`
	Fields []Field `json:"fields"`
	// Field is the index of the field that contains the byte, or -1.
	Field int `json:"field"`
	// Around holds the bytes near the requested byte if the field's Bytes do not include it. AroundOffset is their
	// position in the file.
	Around       []byte `json:"around,omitempty"`
	AroundOffset int64  `json:"aroundOffset,omitempty"`
	// Notes add details, such as what a unit points to.
	Notes []string `json:"notes,omitempty"`
}

// Field is one decoded field.
type Field struct {
	Name   string `json:"name"`
	Offset int64  `json:"offset"` // in the file
	Size   int64  `json:"size"`
	Value  string `json:"value"`
	Bytes  []byte `json:"bytes"` // at most the first 64
}

// maxItem bounds the bytes that are read of one item.
const maxItem = 16 << 20

// maxFieldBytes bounds Field.Bytes.
const maxFieldBytes = 64

// ErrNothingThere means that the offset is outside the file or that the file's format is unknown.
var ErrNothingThere = errors.New("nothing to explain there")

// Byte decodes the record, unit or entry that contains a byte. File is a path inside the store directory or
// TieredDir. Log segments and extensions are scanned from their start. Byte returns [ErrNothingThere] or a read error.
func Byte(d *read.Dir, file string, offset int64) (*Explanation, error) {
	file = path.Clean(file)
	f, err := openAt(d, file, offset)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	x := &explainer{File: file, Offset: offset, Field: -1, dir: d, f: f}
	err = x.explain()
	if err = cmp.Or(x.err, err); err != nil {
		return nil, err
	}
	for i, field := range x.Fields {
		if field.Offset <= offset && offset < field.Offset+field.Size {
			x.Field = i
		}
	}
	x.readAround()
	return &x.Explanation, x.err
}

// Exists reports whether a file, named as for [Byte], has a byte at an offset.
func Exists(d *read.Dir, file string, offset int64) bool {
	f, err := openAt(d, path.Clean(file), offset)
	if err == nil {
		f.Close()
	}
	return err == nil
}

// openAt opens a file that has a byte at an offset.
func openAt(d *read.Dir, file string, offset int64) (*storefs.File, error) {
	holder, name := holderOf(d, file)
	if !fs.ValidPath(name) {
		return nil, fmt.Errorf("%s: %w: the path is not inside the directory", file, ErrNothingThere)
	}
	f, err := holder.Open(name)
	if err == nil && (offset < 0 || offset >= f.Size) {
		f.Close()
		return nil, fmt.Errorf("%s: %w: the file has %d bytes", file, ErrNothingThere, f.Size)
	}
	return f, err
}

// readAround fills Around if the requested byte is deep inside a long field.
func (x *explainer) readAround() {
	if x.Field < 0 || x.Offset < x.Fields[x.Field].Offset+maxFieldBytes {
		return
	}
	field := x.Fields[x.Field]
	x.AroundOffset = x.Offset - (x.Offset-field.Offset)%16 - 16
	x.Around = x.bytes(x.AroundOffset, min(48, field.Offset+field.Size-x.AroundOffset, x.f.Size-x.AroundOffset))
}

// explainer builds an Explanation.
type explainer struct {
	Explanation
	dir *read.Dir
	f   *storefs.File
	err error  // of the first read that has failed; the decoders then see a short file
	b   []byte // from Start on
	at  int64  // where in b the next field starts

	copied bool // the records lie in an archive, so their positions say nothing of batches and removals
}

// explain selects the decoder by the file's path.
func (x *explainer) explain() error {
	start, segment := mappedfile.ParseSegmentName(path.Base(x.File))
	dir := path.Dir(x.File)
	queue := path.Base(path.Dir(dir)) + "/" + path.Base(dir)
	top, _, _ := strings.Cut(x.File, "/")
	switch {
	case x.dir.InLogFolder(x.File) && segment:
		return x.log(derive.Segment{File: x.File, Start: start, Length: x.f.Size})
	case strings.HasPrefix(x.File, layout.KeptPrefix):
		return x.keptFile()
	case top == derive.QueueDir && segment:
		x.unit(consumequeue.UnitSize, start, "queue "+queue, x.queueUnit)
	case top == derive.BatchQueueDir && segment:
		x.unit(consumequeue.BatchUnitSize, start, "batch queue "+queue, x.batchUnit)
	case top == derive.ExtensionDir && segment:
		return x.extension(start)
	case dir == derive.StateTableDir && segment:
		x.unit(txstate.RecordSize, start, "the state table", x.state)
	case dir == derive.RedoLogDir && segment:
		x.unit(redolog.UnitSize, start, "the redo log", x.redo)
	case dir == derive.IndexDir && indexfile.IsName(path.Base(x.File)):
		return x.index()
	case x.File == derive.CheckpointFile:
		x.checkpoint()
	case dir == timerlog.Dir && segment:
		x.timerLog(start)
	case layout.IsWheel(x.File):
		x.unit(timerlog.SlotSize, 0, "the timer wheel", x.timerSlot)
	case x.File == timerlog.CheckpointFile:
		x.timerCheckpoint()
	case x.File == timerindex.CacheFile:
		x.timerCache()
	case x.File == catalog.BaseFile, x.File == catalog.CacheFile:
		return x.catalogFile()
	case dir == derive.ConfigDir:
		x.text()
	default:
		return x.archived()
	}
	return nil
}

// read loads the item to explain.
func (x *explainer) read(start, size int64) {
	x.Start, x.Size, x.at = start, size, 0
	x.b = x.bytes(start, min(size, maxItem))
}

// bytes returns what the file has of a range.
func (x *explainer) bytes(start, size int64) []byte {
	b := make([]byte, size)
	n, err := x.f.ReadAt(b, start)
	if !errors.Is(err, io.EOF) {
		x.err = cmp.Or(x.err, err)
	}
	return b[:n]
}

// unit explains a unit in a file of fixed-size units.
func (x *explainer) unit(size, start int64, of string, fields func()) {
	x.read(x.Offset-x.Offset%size, size)
	x.What = fmt.Sprintf("unit %d of %s", (start+x.Start)/size, of)
	if int64(len(x.b)) < size {
		x.Notes = append(x.Notes, fmt.Sprintf("the file ends after %d of its %d bytes", len(x.b), size))
		x.add("rest", int64(len(x.b)), "")
		return
	}
	fields()
	if len(strings.Trim(string(x.b), "\x00")) == 0 {
		x.Notes = append(x.Notes, "all zeros: nothing was written here")
	}
}

// text explains a byte of a text file.
func (x *explainer) text() {
	x.read(0, x.f.Size)
	before := string(x.b[:min(x.Offset, int64(len(x.b)))])
	line := strings.Count(before, "\n") + 1
	from := int64(strings.LastIndexByte(before, '\n') + 1)
	text, _, _ := strings.Cut(string(x.b[from:]), "\n")
	x.What = fmt.Sprintf("line %d, byte %d of it", line, x.Offset-from+1)
	x.Start, x.Size, x.b, x.at = from, int64(len(text)+1), x.b[from:], 0
	x.add("line", min(int64(len(text)+1), x.f.Size-from), text)
}

// add adds a field of n bytes.
func (x *explainer) add(name string, n int64, value string) {
	n = int64(len(x.next(n)))
	x.Fields = append(x.Fields, Field{
		Name: name, Offset: x.Start + x.at, Size: n, Value: value, Bytes: append([]byte{}, x.b[x.at:x.at+min(n, maxFieldBytes)]...),
	})
	x.at += n
}

// number adds an integer field of n bytes and returns its value. Text, if not nil, formats the value.
func (x *explainer) number(name string, n int64, text func(int64) string) int64 {
	if int64(len(x.b))-x.at < n {
		x.add(name, n, "truncated")
		return 0
	}
	v := int64(int8(x.b[x.at]))
	for _, c := range x.b[x.at+1 : x.at+n] {
		v = v<<8 | int64(c)
	}
	if text == nil {
		text = finding.Decimal
	}
	x.add(name, n, text(v))
	return v
}
