package commitlog

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// ReadCopy is [Log.Read] for a record that needs no [mappedfile.Guard]. Its view holds a copy of just the record, and the
// checksums are those of the copy. Releasing the view recycles the memory, so ReadCopy usually allocates nothing.
func (l *Log) ReadCopy(offset int64) (r Record, own mappedfile.View, err error) {
	v, err := l.queue.ViewFrom(offset)
	if err != nil {
		return r, own, err
	}
	defer v.Release()
	err = mappedfile.Guard(v.File(), func() error {
		load(v, 0)
		if err := r.decode(v.Bytes()); err != nil { // a damaged size must not decide how much is copied
			return err
		}
		own = v.Copy(int(r.Size))
		r.moveTo(own.Bytes())
		r.readSeal(own.Bytes(), false)
		return l.verifyDecoded(&r, own.Bytes(), offset, true, r.CheckBody())
	})
	if err != nil {
		own.Release()
		return Record{}, mappedfile.View{}, l.readError(v, offset, err)
	}
	return r, own, nil
}

// moveTo points the slices of r into a copy of its stored bytes, before its seal is read.
func (r *Record) moveTo(b []byte) {
	p := r.partsBefore(len(b))
	topicEnd := p.properties - 2
	r.Body, r.Topic, r.Properties = b[p.body:p.bodyEnd:p.bodyEnd], b[topicEnd-len(r.Topic):topicEnd:topicEnd], b[p.properties:]
}

// MayBeCut reports whether the properties, or else the topic, end with a zero byte. Few sound records do. But if another
// program cuts a file, the rest of that page turns into zeros without a fault. So ask a lent record after copying from it,
// and read it again after true.
func (r *Record) MayBeCut() bool {
	last := r.Properties
	if len(last) == 0 {
		last = r.Topic
	}
	return len(last) > 0 && last[len(last)-1] == 0
}

// checkLastZero returns a fault unless the file has the zero that made a record [Record.MayBeCut].
func (l *Log) checkLastZero(r *Record) error {
	at := r.PhysicalOffset + int64(r.PropertiesAt()+len(r.Properties)) - 1
	if len(r.Properties) == 0 {
		at -= 2
	}
	var b [1]byte
	if err := l.queue.ReadAt(b[:], at); errors.Is(err, io.EOF) || b[0] != 0 {
		return l.cutError(at)
	}
	return nil
}

// readError explains why no sound record starts a view. The zeros of a cut file are a fault. Readers would pass over damage
// for good, although the file may be restored.
func (l *Log) readError(v mappedfile.View, offset int64, cause error) error {
	if errors.Is(cause, mappedfile.ErrFault) {
		return cause
	}
	if n := int64(len(v.Bytes())); n > 0 && errors.Is(l.queue.ReadAt(make([]byte, 1), offset+n-1), io.EOF) {
		return l.cutError(offset)
	}
	return &mappedfile.CorruptError{File: v.File(), Offset: offset % l.opts.SegmentSize, Err: cause}
}

func (l *Log) cutError(offset int64) error {
	return fmt.Errorf("%w: segment %s of the log was cut short while in use; restore the file",
		mappedfile.ErrFault, mappedfile.SegmentName(offset-offset%l.opts.SegmentSize))
}

// copyMany replaces the views of viewMany with copies of their records, and returns how many it could read. The views are released.
func copyMany(places []Place, views []mappedfile.View) int {
	n := len(views)
	for i, v := range slices.Backward(views) { // a view may depend on an earlier one
		views[i] = mappedfile.View{}
		err := mappedfile.Guard("", func() error {
			if size := int(places[i].Size); size >= MinRecordSize && size <= len(v.Bytes()) {
				views[i] = v.Copy(size)
			}
			return nil
		})
		v.Release()
		if err != nil || views[i].Bytes() == nil {
			n = i
		}
	}
	for _, v := range views[n:] {
		v.Release()
	}
	clear(views[n:])
	return n
}
