package dledger

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// FolderPrefix starts the name of a member's folder. The member's id follows.
const FolderPrefix = layout.DLedgerPrefix

// Log knows where a member's log ends. It keeps no file open and is safe for concurrent use.
type Log struct {
	// CommittedIndex is the last entry that the checkpoint calls committed, or -1. DLedger saves it every three seconds.
	CommittedIndex int64
	// CommittedEnd is the physical offset after that entry, or 0 if the entry was not found.
	CommittedEnd int64

	fsys      mappedfile.FS
	dir, data string

	mu   sync.Mutex
	last Header // guarded by mu; Index is -1 while there is no entry
}

// Open finds the end of the log of the member in dir, whose segments are in the folder data.
//
// It follows the entries from the last committed one. Where the chain breaks, it looks for an entry with a higher index
// and no lower term. If there is one, the break is damage inside the log. Otherwise the rest is stale.
func Open(fsys mappedfile.FS, dir, data string) (*Log, error) {
	l := &Log{fsys: fsys, dir: dir, data: data, CommittedIndex: -1, last: Header{Index: -1}}
	for _, name := range []string{"checkpoint", "checkpoint.bak"} {
		if err := l.readCheckpoint(path.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	entries, units := openRun(fsys, data), openRun(fsys, path.Join(dir, "index"))
	if unit, ok := units.unit(l.CommittedIndex); ok {
		if h, ok := entries.at(unit.Position).Header(unit.Position); ok && h == unit {
			l.last, l.CommittedEnd = h, h.End()
		}
	}
	_ = units.close() // the index is only a shortcut
	for {
		h, ok := entries.entryAt(l.last.End())
		if !ok || !follows(l.last, h) {
			if h, ok = entries.search(l.last.End(), l.last); !ok {
				return l, entries.close()
			}
		}
		l.last = h
		if h.Index == l.CommittedIndex {
			l.CommittedEnd = h.End()
		}
	}
}

func follows(previous, h Header) bool {
	if previous.Index < 0 { // h begins a chain
		return true
	}
	return h.Index == previous.Index+1 && h.Term >= previous.Term
}

// readCheckpoint sets CommittedIndex unless it is already known.
func (l *Log) readCheckpoint(name string) error {
	b, err := safefile.ReadPrefix(l.fsys, name, 4096)
	for line := range strings.Lines(string(b)) {
		value, ok := strings.CutPrefix(strings.TrimSpace(line), "committedIndex=")
		if n, err := strconv.ParseInt(value, 10, 64); ok && err == nil && l.CommittedIndex < 0 {
			l.CommittedIndex = max(n, -1)
		}
	}
	return err
}

// Last returns the header of the last known entry. Its Index is -1 if the log has no entry.
func (l *Log) Last() Header {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// Refresh follows the entries that a running broker has appended.
func (l *Log) Refresh() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries := openRun(l.fsys, l.data)
	for {
		h, ok := entries.entryAt(l.last.End())
		if !ok || !follows(l.last, h) {
			return entries.close()
		}
		l.last = h
	}
}

// Verify reports the entries that break the chain, and the committed entries that disagree with the index. It skips bytes
// that are not a header, since a scan of the records reports those.
func (l *Log) Verify(ctx context.Context, report func(*mappedfile.CorruptError)) error {
	entries, units := openRun(l.fsys, l.data), openRun(l.fsys, path.Join(l.dir, "index"))
	previous, end, agreed := Header{Index: -1}, l.Last().End(), true
	for previous.End() < end && ctx.Err() == nil {
		h, ok := entries.entryAt(previous.End())
		if ok && !follows(previous, h) {
			report(entries.errorAt(h.Position, fmt.Errorf("DLedger entry %d of term %d follows entry %d of term %d",
				h.Index, h.Term, previous.Index, previous.Term)))
		}
		if !ok {
			if h, ok = entries.search(previous.End(), Header{Index: -1}); !ok {
				break
			}
		}
		unit, _ := units.unit(h.Index)
		agrees := unit == h || h.Index > l.CommittedIndex
		if agreed && !agrees { // one report for a run of entries
			report(units.errorAt(h.Index*UnitSize, fmt.Errorf("the DLedger index does not match entry %d at %d", h.Index, h.Position)))
		}
		previous, agreed = h, agrees
	}
	return errors.Join(ctx.Err(), entries.close(), units.close())
}
