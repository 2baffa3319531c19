package slots

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Format describes the entries of one kind of table.
type Format struct {
	Table, Entry       string // what errors call them
	Size               int64  // bytes of one slot
	DefaultSegmentSize int64
	// Possible reports whether the first slot of b can be an entry. A slot of zeros cannot.
	Possible func(b []byte) bool
	// Offset returns the commit log offset in the first slot of b.
	Offset func(b []byte) int64
}

// Options are those of txstate and redolog, which explain them.
type Options struct {
	SegmentSize int64
	ReadOnly    bool
	Budget      *mappedfile.Budget
	Logger      *slog.Logger
}

// Open opens the files in dir and ends them after the last entry. It changes no byte. The options may be nil.
func Open(fsys mappedfile.FS, dir string, format Format, o *Options) (*Files, error) {
	o = cmp.Or(o, new(Options))
	size := cmp.Or(o.SegmentSize, format.DefaultSegmentSize)
	if size < 0 || size%format.Size != 0 {
		return nil, remedy.WrongOptions(fmt.Errorf("%s: segment size %d: must be a positive multiple of the %s's %d bytes",
			format.Table, size, format.Entry, format.Size))
	}
	logger := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	q, err := mappedfile.Open(fsys, dir, &mappedfile.Options{SegmentSize: size, ReadOnly: o.ReadOnly, Budget: o.Budget, Logger: logger})
	if err != nil {
		return nil, err
	}
	f := &Files{Queue: q, Format: format, Logger: logger}
	end, err := f.FindEnd(false)
	if err == nil {
		err = q.SetEnd(end * f.Size)
	}
	if err != nil {
		return nil, errors.Join(err, q.Abandon())
	}
	return f, nil
}
