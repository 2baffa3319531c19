package compactlog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	paths "github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Paths in a store. The three roots have a folder for each topic, and in it one for each queue.
const (
	Root         = paths.Compaction
	LogRoot      = paths.CompactionLogs
	UnitRoot     = paths.CompactionUnits
	OwnRoot      = paths.CompactionOwn // RocketMQ ignores it
	PositionFile = paths.CompactionPositions
)

// Name names a queue.
type Name struct {
	Topic   string
	QueueID int32
}

// String returns the queue's path below each root.
func (n Name) String() string { return n.Topic + "/" + strconv.Itoa(int(n.QueueID)) }

// Compare orders names by topic and then by id.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Topic, other.Topic), cmp.Compare(n.QueueID, other.QueueID))
}

func (n Name) positionKey() string { return n.Topic + "_" + strconv.Itoa(int(n.QueueID)) }

// Notice is something unusual that opening has found.
type Notice struct {
	File string // path in the store
	Text string
	Loss bool // messages are missing; otherwise opening for writing sets it right
}

// Options configure a [Dir].
type Options struct {
	// ReadOnly changes nothing, and makes repairs only in memory. Otherwise the caller must hold the store's lock.
	ReadOnly bool
	// Sizes must match the files, if there are any. Default: those of the files, or else RocketMQ's.
	Sizes Sizes
}

// Dir is the folder compaction/ of one store. It need not exist, and needs no closing.
type Dir struct {
	fsys     mappedfile.FS
	readOnly bool
	sizes    Sizes
	queues   []Name
	notices  []Notice
	open     atomic.Int32 // files

	mu        sync.Mutex
	positions map[string]int64
}

// Open reads the names and sizes under compaction/.
func Open(fsys mappedfile.FS, o Options) (d *Dir, err error) {
	d = &Dir{fsys: fsys, readOnly: o.ReadOnly}
	if d.queues, err = listQueues(fsys); err != nil {
		return nil, err
	}
	if err := d.chooseSizes(o.Sizes); err != nil {
		return nil, err
	}
	if d.notices, err = d.loadPositions(); err != nil && len(d.queues) > 0 {
		return nil, err
	}
	if len(d.notices) > 0 && !o.ReadOnly {
		_ = d.savePositions(d.positions) // the next round tries again
	}
	return d, nil
}

// Queues returns the queues that had files at opening, sorted.
func (d *Dir) Queues() []Name { return d.queues }

// Sizes returns the sizes of the files.
func (d *Dir) Sizes() Sizes { return d.sizes }

// Notices returns what opening has found in [PositionFile].
func (d *Dir) Notices() []Notice { return d.notices }

// Covered returns what [PositionFile] claims for [Log.Covered]. It is beyond the end of a log that has lost files.
func (d *Dir) Covered(n Name) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if last, ok := d.positions[n.positionKey()]; ok && isOffset(last) {
		return last + 1
	}
	return 0
}

func listQueues(fsys mappedfile.FS) (names []Name, failure error) {
	if e, err := entryOf(fsys, Root); e == nil || !isFolder(e) {
		return nil, err
	}
	inside := func(parent string, e fs.DirEntry) []fs.DirEntry {
		if !isFolder(e) {
			return nil
		}
		if err := folders.Forbidden(fsys, e.Name()); err != nil {
			failure = cmp.Or(failure, fmt.Errorf("%s: %w; use %s", parent, err, folders.Elsewhere))
			return nil
		}
		entries, err := list(fsys, path.Join(parent, e.Name()))
		failure = cmp.Or(failure, err)
		return entries
	}
	for _, root := range []string{LogRoot, UnitRoot} {
		topics, err := list(fsys, root)
		failure = cmp.Or(failure, err)
		for _, topic := range topics {
			for _, queue := range inside(root, topic) {
				if id, err := strconv.ParseUint(queue.Name(), 10, 31); err == nil && len(inside(path.Join(root, topic.Name()), queue)) > 0 {
					names = append(names, Name{topic.Name(), int32(id)})
				}
			}
		}
	}
	slices.SortFunc(names, Name.Compare)
	return slices.Compact(names), failure
}

func (d *Dir) chooseSizes(want Sizes) error {
	d.sizes = want
	if want == (Sizes{}) {
		d.sizes, _ = SizesFor(0, 0)
	} else if want.Units < 2*UnitSize || want.Units%UnitSize != 0 || want.Log < leastRatio*want.Units || want.Log%want.Units != 0 {
		return fmt.Errorf("compaction files cannot have %d and %d bytes; use SizesFor", want.Log, want.Units)
	}
	log, err := d.usualLength(LogRoot, func(n int64) bool { return n >= leastRatio*2*UnitSize })
	units, failure := d.usualLength(UnitRoot, func(n int64) bool { return n >= 2*UnitSize && log%n == 0 })
	if err = cmp.Or(err, failure); err != nil { // a guess would pass sound files for damaged ones
		return err
	}
	d.sizes = Sizes{cmp.Or(log, d.sizes.Log), cmp.Or(units, d.sizes.Units)}
	s := &d.sizes
	if log == 0 {
		s.Log = max(leastRatio, s.Log/s.Units) * s.Units
	} else { // without queue files, take the longest that RocketMQ could have had
		for n := log / leastRatio / UnitSize; log%s.Units != 0 && n >= 2; n-- {
			s.Units = n * UnitSize
		}
	}
	if want != (Sizes{}) && want != d.sizes {
		return &mappedfile.CorruptError{File: Root, Err: fmt.Errorf("its files have %d and %d bytes, but the settings give %d and %d; leave both sizes out",
			d.sizes.Log, d.sizes.Units, want.Log, want.Units)}
	}
	return nil
}

// usualLength returns the most frequent possible length of the files under a root, or 0. An unreadable folder is an error only
// if no other one shows the length; otherwise opening its queue reports it.
func (d *Dir) usualLength(root string, possible func(int64) bool) (usual int64, failure error) {
	counts := map[int64]int{}
	for _, q := range d.queues {
		files, err := listFolder(d.fsys, path.Join(root, q.String()))
		failure = cmp.Or(failure, err)
		for _, f := range files.live {
			if n := f.length; n%UnitSize == 0 && n <= math.MaxInt32 && possible(n) {
				counts[n]++
				if counts[n] > counts[usual] || counts[n] == counts[usual] && n > usual {
					usual = n
				}
			}
		}
	}
	if usual == 0 {
		return 0, failure
	}
	return usual, nil
}

// positionTable is the content of [PositionFile]: for each queue, the last offset that a round has covered.
type positionTable struct {
	Empty   bool             `json:"empty"`
	Offsets map[string]int64 `json:"queueOffsetMap"`
}

func (d *Dir) loadPositions() (notices []Notice, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.positions = map[string]int64{}
	for _, name := range []string{PositionFile, PositionFile + ".bak"} {
		b, err := readFile(d.fsys, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		var table positionTable
		if err = json.Unmarshal(b, &table); err == nil {
			maps.Copy(d.positions, table.Offsets)
			break
		}
		notices = append(notices, Notice{File: name, Text: fmt.Sprintf("unreadable (%v); it only spares the next round some work", err)})
	}
	return notices, nil
}

func (d *Dir) setCovered(n Name, end int64) error {
	if d.Covered(n) == end {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	positions := maps.Clone(d.positions)
	setPosition(positions, n, end)
	err := d.savePositions(positions)
	if err == nil {
		d.positions = positions
	}
	return err
}

func setPosition(positions map[string]int64, n Name, end int64) {
	positions[n.positionKey()] = end - 1
	if end == 0 {
		delete(positions, n.positionKey())
	}
}

// LowerPositions returns the text of PositionFile after the logs of some queues are cut at the given queue offsets. It is for
// a program that journals its changes, and so cannot call [Log.Truncate].
func LowerPositions(fsys mappedfile.FS, ends map[Name]int64) ([]byte, error) {
	d, err := Open(fsys, Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	for n, end := range ends {
		if end < d.Covered(n) {
			setPosition(d.positions, n, end)
		}
	}
	return encodePositions(d.positions)
}

func encodePositions(positions map[string]int64) ([]byte, error) {
	return json.MarshalIndent(positionTable{len(positions) == 0, positions}, "", "\t")
}

// savePositions removes RocketMQ's backup, which could claim too much after a cut.
func (d *Dir) savePositions(positions map[string]int64) error {
	b, err := encodePositions(positions)
	if err == nil {
		err = safefile.Replace[mappedfile.File](d.fsys, PositionFile, b, filePerm)
	}
	if err != nil {
		return err
	}
	return safefile.Remove(d.fsys, PositionFile+".bak")
}
