package rebuild

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// SummaryFile marks the result of an unfinished or partial rebuild.
const SummaryFile = "rebuild.json"

// ErrInterrupted means that a directory holds the result of an interrupted or failed rebuild.
var ErrInterrupted = errors.New("the rebuild that made these files did not finish, so they are incomplete")

// RebuiltPart is the part of a store that a rebuild covers. The zero value is the whole store.
type RebuiltPart struct {
	// From (inclusive) and To (exclusive) bound the physical offsets. To 0 means the end of the log.
	From int64 `json:"from,omitempty"`
	To   int64 `json:"to,omitempty"`
	// Topic, if set, selects that topic's queues, without light queues. Queue, if set, selects one of them.
	Topic string `json:"topic,omitempty"`
	Queue *int32 `json:"queue,omitempty"`
}

// all reports whether p covers the whole store.
func (p *RebuiltPart) all() bool { return p.From == 0 && p.To == 0 && p.Topic == "" }

// check validates the part. Only queues can be rebuilt in part.
func (p *RebuiltPart) check(d Derived) error {
	reversed := p.To > 0 && p.To < p.From
	needsWholeLog := d.Index || d.States || d.Redo || d.Checkpoint || d.Timers
	switch {
	case p.From < 0 || p.To < 0 || reversed:
		return errors.New("the range of offsets ends before it begins")
	case p.Queue != nil && p.Topic == "":
		return errors.New("a queue id needs a topic")
	case !p.all() && needsWholeLog:
		return errors.New("only consume queues can be rebuilt in part; everything else needs the whole log")
	}
	return nil
}

// summary is the content of [SummaryFile].
type summary struct {
	RebuiltPart
	// Unfinished is true while the rebuild runs, and stays so when it is interrupted.
	Unfinished bool `json:"unfinished,omitempty"`
}

// save writes and syncs the summary. After a complete rebuild of the whole store, it removes the file instead.
func (n *summary) save(to mappedfile.FS) error {
	if n.all() && !n.Unfinished {
		return safefile.Remove(to, SummaryFile)
	}
	return writeJSON(to, SummaryFile, n)
}

// Tree returns the folder of the part's queues, relative to the store directory.
func (p *RebuiltPart) Tree() string {
	if p.Queue == nil {
		return path.Join(derive.QueueDir, p.Topic)
	}
	return path.Join(derive.QueueDir, p.Topic, strconv.Itoa(int(*p.Queue)))
}

// ReadPart returns the part that a rebuilt directory covers. The error matches [ErrInterrupted] if the rebuild
// did not finish, and [mappedfile.ErrCorrupt] if its summary is invalid.
func ReadPart(fsys fs.FS) (p RebuiltPart, err error) {
	b, err := safefile.ReadPrefix(mappedfile.IOFS(fsys), SummaryFile, 4096) // longer than any summary
	if b == nil || err != nil {
		return p, err
	}
	var saved summary
	err = json.Unmarshal(b, &saved)
	p = saved.RebuiltPart
	switch {
	case err != nil:
	case !fs.ValidPath(p.Tree()) || p.From < 0 || p.To < 0:
		err = errors.New("invalid topic or offset range")
	case saved.Unfinished:
		return p, ErrInterrupted
	}
	if err != nil {
		err = &mappedfile.CorruptError{File: SummaryFile, Err: err}
	}
	return p, err
}
