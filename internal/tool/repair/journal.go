package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// State is the progress of a repair.
type State string

// The states of a journal.
const (
	Begun   State = "begun"   // some of the steps are done
	Done    State = "done"    // all steps are done
	Undoing State = "undoing" // some steps are undone
	Undone  State = "undone"  // the store is as it was
)

// Op is what a step does.
type Op string

// Values of [Op].
const (
	// Move renames File to To, inside the journal's folder.
	Move Op = "move"
	// Place renames the new file Bytes from the journal's folder to File.
	Place Op = "place"
	// Patch overwrites Length bytes of File at Offset.
	Patch Op = "patch"
	// Resize changes the length of File from Size to NewSize.
	Resize Op = "resize"
)

// Step is one change of a repair. File and To are paths in the store; Saved and Bytes are names in the journal's
// folder.
type Step struct {
	Op      Op     `json:"op"`
	File    string `json:"file"`
	To      string `json:"to,omitempty"`
	Offset  int64  `json:"offset,omitempty"`
	Length  int64  `json:"length,omitempty"`
	Saved   string `json:"saved,omitempty"` // the old bytes
	Bytes   string `json:"bytes,omitempty"` // the new bytes; "": zeros
	Size    int64  `json:"size,omitempty"`
	NewSize int64  `json:"newSize,omitempty"`
	// Why explains the step to the operator.
	Why string `json:"why,omitempty"`

	content    []byte        // what Patch or Place writes; nil makes Patch write zeros
	source     mappedfile.FS // if set, Place copies sourceFile from there instead
	sourceFile string
	prepared   string // if set, Place takes this synced file of the store instead
}

// Lost is a range of queue offsets whose messages a repair gave up.
type Lost = verdict.Range

// Journal records one repair.
type Journal struct {
	Number int    `json:"number"`
	Kind   string `json:"kind"` // all, cut, skip, drop, restore, compaction, swap
	State  State  `json:"state"`
	// Note is a hash of the store's marker while the steps run. It shows whether the store was opened for writing since.
	Note string `json:"note,omitempty"`
	// LogEnd is the physical offset at which a cut ends the log. It outranks the end in that marker.
	LogEnd *int64 `json:"logEnd,omitempty"`
	Steps  []Step `json:"steps"`
	// Actions describes what the steps of [Repair.All] achieve.
	Actions []string `json:"actions,omitempty"`
	// NewFolders lists the folders that the steps create, so that an undo can remove them.
	NewFolders []string `json:"newFolders,omitempty"`
	// Lost lists the messages that the repair gives up, by topic, queue and offset.
	Lost []Lost `json:"lost,omitempty"`
	// LostPrepared lists the physical offsets of the prepared messages of 3.1 that were lost while their transactions were open.
	LostPrepared []int64 `json:"lostPrepared,omitempty"`
	// TakenBack describes the trims, deletions of topics and changes of values whose records the repair gave up.
	TakenBack []string `json:"takenBack,omitempty"`
	// Gone names what a cut loses for good although it has taken back only its end, because the earlier state has expired.
	Gone []string `json:"gone,omitempty"`
	// After is a hash of the store right after the repair, or "" if unknown.
	After string `json:"after,omitempty"`
	// Next tells the operator what to do next. In its commands, DIR stands for the store and NEW for a new directory.
	Next string `json:"next,omitempty"`

	// Checked is the loss that a check has found before the repair, or nil. It is not saved.
	Checked *check.Loss `json:"-"`

	keepDir string // the parent of Dir; "" means lost+found
}

// Dir returns the journal's folder in the store.
func (j *Journal) Dir() string {
	return path.Join(cmp.Or(j.keepDir, layout.LostAndFound), derive.JournalPrefix+strconv.Itoa(j.Number))
}

const (
	filePerm = 0o640
	dirPerm  = 0o750
)

// readJournals returns the journals of a store, oldest first, and the next free number. A folder without a journal
// belongs to a repair that crashed before its first step; its number is not reused.
func readJournals(fsys mappedfile.FS) (all []*Journal, next int, err error) {
	dirs, err := derive.JournalDirs(fsys)
	if err != nil {
		return nil, 0, err
	}
	next = 1
	for _, dir := range dirs {
		digits := strings.TrimPrefix(path.Base(dir), derive.JournalPrefix)
		n, err := strconv.ParseInt(digits, 10, 32)
		if err != nil || n < 1 {
			continue
		}
		next = max(next, int(n)+1)
		j, err := readJournal(fsys, path.Join(dir, derive.JournalFile))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		j.Number, j.keepDir = int(n), path.Dir(dir)
		all = append(all, j)
	}
	slices.SortStableFunc(all, func(a, b *Journal) int { return cmp.Compare(a.Number, b.Number) })
	return all, next, nil
}

func readJournal(fsys mappedfile.FS, name string) (j *Journal, err error) {
	b, err := safefile.Read(fsys, name, derive.MaxJournal)
	if errors.Is(err, safefile.ErrTooLarge) {
		return nil, &mappedfile.CorruptError{File: name, Offset: derive.MaxJournal, Err: errors.Unwrap(err)}
	}
	if err != nil {
		return nil, err
	}
	j = &Journal{}
	if err := json.Unmarshal(b, j); err != nil {
		return nil, &mappedfile.CorruptError{File: name, Err: err}
	}
	if i := slices.IndexFunc(j.NewFolders, func(dir string) bool { return !fs.ValidPath(dir) }); i >= 0 {
		return nil, &mappedfile.CorruptError{File: name, Err: fmt.Errorf("%q is not a path inside the store", j.NewFolders[i])}
	}
	for i := range j.Steps {
		if err := j.Steps[i].check(); err != nil {
			return nil, &mappedfile.CorruptError{File: name, Err: fmt.Errorf("step %d: %w", i, err)}
		}
	}
	return j, nil
}

// check validates a step read from disk. A journal must not reach files outside the store.
func (s *Step) check() error {
	names := []string{s.File}
	switch s.Op {
	case Move:
		names = append(names, s.To)
	case Place:
		names = append(names, s.Bytes)
	case Patch:
		names = append(names, s.Saved)
		if s.Bytes != "" {
			names = append(names, s.Bytes)
		}
	case Resize:
	default:
		return fmt.Errorf("unknown operation %q", s.Op)
	}
	for _, n := range names {
		if !fs.ValidPath(n) || n == "." {
			return fmt.Errorf("%q is not a path inside the store", n)
		}
	}
	overflows := s.Offset+s.Length < s.Offset
	if min(s.Offset, s.Length, s.Size, s.NewSize) < 0 || overflows {
		return errors.New("negative offset or length")
	}
	return nil
}

// save sets the state and replaces the journal file atomically.
func (j *Journal) save(fsys mappedfile.FS, state State) error {
	runsSteps := state == Begun || state == Undoing
	changesMarker := func(s Step) bool { return s.File == layout.Marker }
	if runsSteps && state != j.State && !slices.ContainsFunc(j.Steps, changesMarker) {
		var err error
		if j.Note, err = derive.MarkerSum(fsys); err != nil {
			return err
		}
	}
	j.State = state
	b, err := json.MarshalIndent(j, "", " ")
	if err != nil {
		return err
	}
	name := path.Join(j.Dir(), derive.JournalFile)
	if len(b) >= derive.MaxJournal {
		return fmt.Errorf("%s: a journal of %d steps has %d bytes, at most %d can be read again: repair less at once", name, len(j.Steps), len(b), derive.MaxJournal)
	}
	return safefile.Replace(fsys, name, append(b, '\n'), filePerm)
}
