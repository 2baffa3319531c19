package derive

import (
	"encoding/json"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// GivenUp is what the journal of a finished repair says about its losses.
type GivenUp struct {
	// Journal is the folder of the journal.
	Journal string `json:"-"`
	// LogEnd is the physical offset at which the repair has cut the log, or nil.
	LogEnd *int64
	// Lost lists ranges of queue offsets. They include ToOffset.
	Lost []struct {
		Topic                string
		QueueID              int32
		FromOffset, ToOffset int64
	}

	State string
	Steps []patch
}

// RepairLosses returns what the repairs of a store have given up. It skips what it cannot read.
func RepairLosses(fsys mappedfile.FS) (all []GivenUp) {
	dirs, _ := JournalDirs(fsys)
	for _, dir := range dirs {
		g := GivenUp{Journal: dir}
		text, _ := safefile.Read(fsys, path.Join(dir, JournalFile), MaxJournal)
		if json.Unmarshal(text, &g) == nil && g.State == "done" {
			all = append(all, g)
		}
	}
	return all
}

// HasMessage reports whether the repair has given up the message at a queue offset.
func (g *GivenUp) HasMessage(topic string, id int32, at int64) bool {
	for _, l := range g.Lost {
		if l.Topic == topic && l.QueueID == id && l.FromOffset <= at && at <= l.ToOffset {
			return true
		}
	}
	return false
}

// HasCut reports whether the repair has cut the byte at a physical offset off the log.
func (g *GivenUp) HasCut(fsys mappedfile.FS, physical int64) bool {
	if g.LogEnd == nil || physical < *g.LogEnd {
		return false
	}
	for _, s := range g.Steps {
		start, isSegment := mappedfile.ParseSegmentName(path.Base(s.File))
		if !isSegment || path.Dir(s.File) != layout.CommitLog {
			continue
		}
		from, length := start+s.Offset, s.Length
		if s.Op == "move" {
			length, _ = safefile.Size(fsys, path.Join(g.Journal, AsideDir, s.File)) // an operator may have removed it
		}
		if from <= physical && physical-from < length {
			return true
		}
	}
	return false
}
