package convert

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// output is a new file that is written from start to end.
type output struct {
	*bufio.Writer
	file mappedfile.File
}

func create(fsys mappedfile.FS, name string) (*output, error) {
	if err := fsys.MkdirAll(path.Dir(name), dirMode); err != nil {
		return nil, err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return nil, err
	}
	return &output{bufio.NewWriterSize(io.NewOffsetWriter(f, 0), 64<<10), f}, nil
}

// close makes the file durable. It accepts nil.
func (o *output) close() error {
	if o == nil {
		return nil
	}
	err := o.Flush()
	if err == nil {
		err = o.file.Sync()
	}
	return errors.Join(err, o.file.Close())
}

// logWriter writes the new commit log. Unlike an append to a [commitlog.Log], it keeps store times and queue offsets.
type logWriter struct {
	fsys        mappedfile.FS
	segmentSize int64
	next, limit int64 // physical offsets of the next record and of the segment's end
	last        int64 // physical offset of the last record, or -1
	segment     *output
	table       *output // of moved records; nil if the records keep their offsets
	tableSize   int64
	reserved    map[int64]int64 // positions in the table, by the old physical offset; see reserveRow
	buf         []byte          // the last record
}

// append writes a record of the source, and updates the physical offsets in r.
func (w *logWriter) append(r *commitlog.Record) error {
	err := w.makeRoom(r, w.table != nil)
	if err == nil && w.table != nil {
		err = w.move(r)
	}
	if err != nil {
		return err
	}
	return w.write(r)
}

// appendNew writes a record that the source lacks, and sets its physical offset.
func (w *logWriter) appendNew(r *commitlog.Record) error {
	if err := w.makeRoom(r, true); err != nil {
		return err
	}
	r.PhysicalOffset = w.next
	return w.write(r)
}

// makeRoom starts the next segment if r belongs there. Unless the record moves, its physical offset decides that.
func (w *logWriter) makeRoom(r *commitlog.Record, moves bool) error {
	room := int64(r.Size) + commitlog.BlankSize
	if room > w.segmentSize {
		return fmt.Errorf("%d bytes do not fit into a segment of %d", r.Size, w.segmentSize)
	}
	inNextSegment := r.PhysicalOffset >= w.limit
	if moves {
		inNextSegment = w.next+room > w.limit
	}
	if inNextSegment {
		return w.roll()
	}
	return nil
}

func (w *logWriter) write(r *commitlog.Record) error {
	w.buf = read.Encode(w.buf, r)
	w.last, w.next = w.next, w.next+int64(len(w.buf))
	_, err := w.segment.Write(w.buf)
	return err
}

func (w *logWriter) move(r *commitlog.Record) (err error) {
	w.buf = moved.AppendRow(w.buf[:0], r.PhysicalOffset, w.next)
	r.PhysicalOffset = w.next
	w.tableSize += moved.RowSize
	if _, err = w.table.Write(w.buf); err != nil {
		return err
	}
	pointsToPrepared := r.PreparedTransactionOffset != 0 || r.SysFlag.Transaction() == message.FlagCommit
	if !pointsToPrepared {
		return nil
	}
	if err = w.table.Flush(); err == nil {
		r.PreparedTransactionOffset, err = moved.Search(w.table.file, w.tableSize, r.PreparedTransactionOffset)
	}
	return err
}

// reserveRow adds a row that leads nowhere, for a record that may be added later. The table must stay in the old order.
func (w *logWriter) reserveRow(old int64) {
	w.reserved[old] = w.tableSize
	w.tableSize += moved.RowSize
	_, _ = w.table.Write(moved.AppendRow(w.table.AvailableBuffer(), old, old)) // Flush returns the error
}

// fillRow leads a physical offset to the last record, if it has a reserved row.
func (w *logWriter) fillRow(old int64) error {
	position, ok := w.reserved[old]
	if err := w.table.Flush(); err != nil || !ok {
		return err
	}
	_, err := w.table.file.WriteAt(moved.AppendRow(nil, old, w.last), position)
	return err
}

// roll closes the current segment with a blank and starts the next one. After an error, w may have no segment,
// and can only be closed.
func (w *logWriter) roll() (err error) {
	if left := w.limit - w.next; left >= commitlog.BlankSize {
		_, err = w.segment.Write(commitlog.AppendBlank(nil, int(left)))
	}
	err = errors.Join(err, w.segment.close())
	w.segment = nil
	if err != nil {
		return err
	}
	w.next, w.limit = w.limit, w.limit+w.segmentSize
	if w.segment, err = create(w.fsys, path.Join(derive.CommitLogDir, mappedfile.SegmentName(w.next))); err != nil {
		return err
	}
	return w.segment.file.Truncate(w.segmentSize)
}

func (w *logWriter) close() error { return errors.Join(w.segment.close(), w.table.close()) }
