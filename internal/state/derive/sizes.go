package derive

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Size is the length in bytes of the files of one kind, and one such file. It is zero if there is no file.
type Size struct {
	Bytes int64
	File  string
	Alone bool // nothing confirms that length, so the file may have been cut short

	impossible bool  // Bytes does not divide the name of the only such file, or ends inside a unit
	longest    int64 // if every file was cut short and Bytes comes from other evidence: the length of the longest
	uneven     bool  // Bytes does not fit all names, or nothing confirms it and other files have other lengths
	chained    bool  // one file starts Bytes after another, which no cut can feign
}

// Or returns the size to use, given the size in the store's marker. The marker wins if there is no file, or if the files
// were cut short. The result is 0 if the marker has no size either.
func (s Size) Or(saved int64) int64 {
	aloneAndShorter := s.Alone && s.Bytes < saved
	if s.Bytes == 0 || s.impossible || aloneAndShorter || s.Allows(saved) {
		return saved
	}
	return s.Bytes
}

// IsSound reports whether s.Bytes is the size that the store was written with, and not the result of damage. saved is the size in the
// store's marker or 0, and standard is RocketMQ's default. RocketMQ may have written the files again since the marker was saved.
func IsSound(s Size, saved, standard int64) bool {
	switch {
	case s.impossible || s.longest > 0:
		return false
	case s.Bytes == saved:
		return true
	}
	outranksMarker := saved == 0 || s.chained || s.Bytes == standard
	return !s.uneven && outranksMarker
}

// Sized returns a marker with the sizes that new derived files get: those that the files show, or else those of n.
func Sized(id *Identity, n ownfile.Marker) ownfile.Marker {
	n.QueueSegmentSize = id.Queue.Or(n.QueueSegmentSize)
	n.StateSegmentSize, n.RedoSegmentSize = id.StateTable.Or(n.StateSegmentSize), id.Redo.Or(n.RedoSegmentSize)
	n.IndexSlots, n.IndexEntries = cmp.Or(id.IndexSlots, n.IndexSlots), cmp.Or(id.IndexEntries, n.IndexEntries)
	return n
}

// Allows reports whether the files may have another size than Bytes. That is so if Bytes comes from the names, because missing
// files make them lie further apart.
func (s Size) Allows(size int64) bool { return s.longest > 0 && size >= s.longest && s.Bytes%size == 0 }

// Start returns the offset in the name of File.
func (s Size) Start() int64 {
	start, _ := mappedfile.ParseSegmentName(path.Base(s.File))
	return start
}

// GuessSize returns a size that works for a file which was cut short, when nothing shows the real one. It is at least length, a
// multiple of unit, and divides start, the offset in the file's name. Of such sizes it prefers standard, and then the largest
// below it.
func GuessSize(start, length, standard, unit int64) int64 {
	if start == 0 {
		for standard < length && standard <= math.MaxInt64/2 {
			standard *= 2
		}
		return standard
	}
	const maxFiles = 1 << 24 // before this one; it bounds the search
	for n := (start-1)/standard + 1; n <= min(maxFiles, start/max(length, 1)); n++ {
		if start%n == 0 && start/n%unit == 0 {
			return start / n
		}
	}
	if start%standard == 0 && standard >= length {
		return standard
	}
	return start
}

// Segment is one file of a log or queue. Its name is the byte offset at which it starts.
type Segment struct {
	File   string // path inside the store directory
	Start  int64  // from the file name
	Length int64  // actual size in bytes
}

// End returns the offset just past the segment's last byte.
func (s Segment) End() int64 { return s.Start + s.Length }

func segmentFiles(fsys mappedfile.FS, dir string) ([]Segment, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []Segment
	for _, e := range entries {
		start, ok := mappedfile.ParseSegmentName(e.Name())
		if !ok || !e.Type().IsRegular() {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted meanwhile by a live broker
		}
		if err != nil {
			return nil, err
		}
		files = append(files, Segment{path.Join(dir, e.Name()), start, info.Size()})
	}
	return files, nil
}

// segmentSize infers the segment size of a directory.
func segmentSize(fsys mappedfile.FS, dir string) (Size, error) {
	files, err := segmentFiles(fsys, dir)
	return CommonSize(files), err
}

// CommonSize infers a size from the lengths and names of files, which are sorted within each folder. It prefers a length that
// fits the names, then one that is also the distance to a neighbour, then the most common one. If the best length cannot be
// right, every file was cut short, and the names decide.
func CommonSize(files []Segment) Size {
	count, confirmed := make(map[int64]int), make(map[int64]int)
	for i, f := range files {
		if f.Length > 0 {
			count[f.Length]++
		}
		d := distance(files, i)
		if d <= 0 {
			continue
		}
		if d == f.Length || d == files[i-1].Length {
			confirmed[d] = 1
		}
	}
	divisor := commonDivisor(files)
	fits := func(size int64) int {
		if divisor%size != 0 {
			return 0
		}
		return 1
	}
	sizes := slices.SortedFunc(maps.Keys(count), func(a, b int64) int {
		return cmp.Or(cmp.Compare(fits(b), fits(a)), cmp.Compare(confirmed[b], confirmed[a]), cmp.Compare(count[b], count[a]), cmp.Compare(b, a))
	})
	if len(sizes) == 0 {
		return Size{}
	}
	best, unit := sizes[0], unitOf(files[0].File)
	chained, fitsNames, splitsUnit := confirmed[best] > 0, fits(best) > 0, best%unit != 0
	looksCut := !fitsNames || splitsUnit || best < slices.Max(sizes)
	if named, ok := sizeByNames(files, unit); ok && looksCut && !chained {
		return named
	}
	f := files[slices.IndexFunc(files, func(f Segment) bool { return f.Length == best })]
	alone := count[best] == 1 && !chained
	contradictsName := alone && f.Start%best != 0
	hasRivals := !chained && len(sizes) > 1
	return Size{
		Bytes: best, File: f.File, Alone: alone, chained: chained,
		impossible: splitsUnit || contradictsName, uneven: !fitsNames || hasRivals,
	}
}

// unitOf returns a number of bytes that divides the size of a segment.
func unitOf(file string) int64 {
	switch dir := path.Dir(file); {
	case strings.HasPrefix(dir, QueueDir+"/"):
		return consumequeue.UnitSize
	case dir == StateTableDir:
		return txstate.RecordSize
	case dir == RedoLogDir:
		return redolog.UnitSize
	}
	return 1
}

// commonDivisor returns the greatest common divisor of the offsets in the names.
func commonDivisor(files []Segment) (n int64) {
	for _, f := range files {
		for rest := f.Start; rest != 0; {
			n, rest = rest, n%rest
		}
	}
	return n
}

// distance returns how far a file starts after the previous one in its folder, or 0 if it is the first.
func distance(files []Segment, i int) int64 {
	if i == 0 || path.Dir(files[i-1].File) != path.Dir(files[i].File) {
		return 0
	}
	return files[i].Start - files[i-1].Start
}

// sizeByNames returns the largest size that fits all names, if a folder has two files and every file is shorter.
func sizeByNames(files []Segment, unit int64) (s Size, ok bool) {
	s.Bytes = commonDivisor(files)
	for i, f := range files {
		ok = ok || distance(files, i) > 0
		if f.Length > s.longest {
			s.longest, s.File = f.Length, f.File
		}
	}
	return s, ok && s.Bytes > s.longest && s.Bytes%unit == 0
}

// LogSize infers the segment size of the commit log. If the names lie further apart than the files are long, either files are
// missing or all were cut short. LogSize then reads one file to find out.
func LogSize(fsys mappedfile.FS) (Size, error) {
	files, err := segmentFiles(fsys, CommitLogDir)
	size := CommonSize(files)
	named, doubtful := sizeByNames(files, 1)
	if err != nil || !doubtful || size.Bytes == 0 || size.Bytes == DefaultLogSize {
		return size, err
	}
	switch end := ReadLogEnd(fsys, size.File); {
	case end.Blank >= named.longest && named.Bytes%end.Blank == 0:
		return Size{Bytes: end.Blank, File: size.File}, nil
	case end.Cut:
		return named, nil
	}
	return size, nil
}

// DefaultLogSize is the segment size of the commit log in every line of RocketMQ. A file of that length was not cut.
const DefaultLogSize = 1 << 30

// LogEnd is what the end of the records in a file of the commit log shows about the file's size.
type LogEnd struct {
	Blank int64 // the size that the blank states, or 0
	Cut   bool  // records reach the end of the file, which a whole segment never allows
}

// ReadLogEnd scans a file of the commit log. An unreadable file shows nothing.
func ReadLogEnd(fsys mappedfile.FS, name string) LogEnd {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return LogEnd{}
	}
	defer func() { _ = f.Close() }() // only read
	length, _ := f.Size()
	start := Size{File: name}.Start()
	s := commitlog.NewScanner(name, start, f, length)
	s.CheckCRC = false
	for s.Next() { // only the end matters
	}
	at := s.Offset() - start
	var head, tail [commitlog.BlankSize]byte
	_, _ = f.ReadAt(head[:], at) // bytes that cannot be read stay zero
	size := int64(binary.BigEndian.Uint32(head[:]))
	switch s.Ending() {
	case commitlog.EndBlank:
		return LogEnd{Blank: at + size}
	case commitlog.EndOfSegment:
		return LogEnd{Cut: length > 0}
	case commitlog.EndDamage: // a wrong size field can point past the end too, but then the file ends with zeros
		_, _ = f.ReadAt(tail[:], length-commitlog.BlankSize)
		dataReachesEnd := length-at < commitlog.MinRecordSize || !mappedfile.AllZero(tail[:])
		return LogEnd{Cut: BeginsRecord(head[:]) && at+size > length && dataReachesEnd}
	}
	return LogEnd{}
}

// queueSize infers the size of consume queue files from the first queues that have any.
func queueSize(fsys mappedfile.FS) (Size, error) {
	const enough = 16 // files
	var files []Segment
	topics, err := fsys.ReadDir(QueueDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Size{}, err
	}
	for _, t := range topics {
		if !t.IsDir() || !fs.ValidPath(t.Name()) || folders.Forbidden(fsys, t.Name()) != nil { // these cannot be listed
			continue
		}
		ids, err := fsys.ReadDir(path.Join(QueueDir, t.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Size{}, err
		}
		for _, i := range ids {
			if !i.IsDir() {
				continue
			}
			more, err := segmentFiles(fsys, path.Join(QueueDir, t.Name(), i.Name()))
			if err != nil {
				return Size{}, err
			}
			if files = append(files, more...); len(files) >= enough {
				return CommonSize(files), nil
			}
		}
	}
	return CommonSize(files), nil
}
