package timerlog

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// bufferSize is how many bytes of the timer log are read or written at once.
const bufferSize = 1024 * UnitSize

// File is one file of the timer log.
type File struct {
	Start int64 // position of its first byte
	Size  int64 // bytes
}

// Name returns the file's path inside the store directory.
func (f File) Name() string { return Dir + "/" + mappedfile.SegmentName(f.Start) }

// Files lists the files of the timer log in order. A missing directory has none.
func Files(fsys mappedfile.FS) ([]File, error) {
	entries, err := fsys.ReadDir(Dir)
	if err != nil {
		return nil, volume.UnlessMissing(err)
	}
	var files []File
	for _, e := range entries {
		if start, ok := mappedfile.ParseSegmentName(e.Name()); ok && !e.IsDir() {
			info, err := e.Info()
			if err != nil {
				return nil, err
			}
			files = append(files, File{start, info.Size()})
		}
	}
	return files, nil
}

// ScanLog calls visit for each unit in order, and returns the position where it stopped. That is the end of the log
// unless there is an error. Damage gives a [*mappedfile.CorruptError].
func ScanLog(fsys mappedfile.FS, visit func(position int64, u Unit) error) (end int64, err error) {
	files, err := Files(fsys)
	if err != nil {
		return 0, err
	}
	buffer := make([]byte, bufferSize)
	for i, file := range files {
		if i > 0 && file.Start != end {
			return end, corrupt(file.Name(), 0, "the file starts at position %d, expected %d", file.Start, end)
		}
		n, err := scanFile(fsys, file, buffer, visit)
		end = file.Start + n
		if err != nil || n < file.Size {
			return end, err
		}
	}
	return end, nil
}

// scanFile returns how many bytes of the file are in use.
func scanFile(fsys mappedfile.FS, file File, buffer []byte, visit func(int64, Unit) error) (at int64, err error) {
	f, err := fsys.OpenFile(file.Name(), os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	for b := buffer[:0]; at < file.Size; at, b = at+UnitSize, b[UnitSize:] {
		if len(b) == 0 {
			b = buffer[:min(bufferSize, file.Size-at)]
			if err := readFull(f, b, at); err != nil {
				return at, err
			}
		}
		u, err := DecodeUnit(b)
		switch {
		case errors.Is(err, ErrBlank):
			return file.Size, nil
		case errors.Is(err, ErrUnwritten):
			return at, nil
		case err != nil:
			return at, &mappedfile.CorruptError{File: file.Name(), Offset: at, Err: err}
		}
		if err := visit(file.Start+at, u); err != nil {
			return at, err
		}
	}
	return at, nil
}

// Shape holds the two settings of RocketMQ that the timer's files must agree with.
type Shape struct {
	FileSize  int64 // bytes in a file of the timer log: mappedFileSizeTimerLog
	Precision int64 // ms that one slot covers: timerPrecisionMs
}

// precisions returns the values that RocketMQ supports.
func precisions() []int64 { return []int64{defaultPrecision, 500, 200, 100} }

func validFileSize(n int64) bool { return n >= UnitSize+BlankSize && n <= math.MaxInt32 }

func (s Shape) valid() bool {
	return validFileSize(s.FileSize) && slices.Contains(precisions(), s.Precision)
}

// ReadShape returns the shape of the existing files. It uses the defaults for what missing or damaged files do not show.
func ReadShape(fsys mappedfile.FS) (Shape, error) {
	c, err := ReadCheckpoint(fsys)
	if err = ignoreDamage(err); err != nil || c.Shape.valid() {
		return c.Shape, err
	}
	files, err := Files(fsys)
	if err != nil {
		return Shape{}, err
	}
	s := Shape{FileSize: fileSizeOf(files, c.LogEnd)}
	s.Precision, err = readPrecision(fsys)
	return s, err
}

// fileSizeOf returns the greatest length that fits the names of all files and has room for the log's end.
func fileSizeOf(files []File, logEnd int64) int64 {
	if len(files) == 1 && files[0].Start+files[0].Size < logEnd+BlankSize {
		return defaultFileSize // the only file was cut
	}
	var size int64
	for _, f := range files {
		if validFileSize(f.Size) && !slices.ContainsFunc(files, func(g File) bool { return g.Start%f.Size != 0 }) {
			size = max(size, f.Size)
		}
	}
	if size == 0 {
		return defaultFileSize
	}
	return size
}

// readPrecision looks for a unit's slot at each precision. Old slots may be reused, so it tries ever later units.
func readPrecision(fsys mappedfile.FS) (int64, error) {
	precision, n := int64(defaultPrecision), 0
	_, err := ScanLog(fsys, func(_ int64, u Unit) error {
		n++
		if n&(n-1) != 0 && n%4096 != 0 {
			return nil
		}
		for _, p := range precisions() {
			s, err := readSlot(fsys, u.SlotTime()/p)
			if err != nil {
				return err
			}
			if s.Tick == u.SlotTime()/p {
				precision = p
				return fs.SkipAll
			}
		}
		return nil
	})
	if errors.Is(err, fs.SkipAll) {
		err = nil
	}
	return precision, ignoreDamage(err)
}

func ignoreDamage(err error) error {
	if errors.Is(err, mappedfile.ErrCorrupt) {
		return nil
	}
	return volume.UnlessMissing(err)
}
