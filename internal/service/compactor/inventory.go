package compactor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The files of a member. They lie outside compaction/, whose loss they must show.
const (
	// WantedFile is empty. It exists until the member has the compaction logs of another one.
	WantedFile = layout.CompactionWanted
	// inventoryFile is JSON: a holding for each queue.
	inventoryFile = layout.CompactionFiles
)

var errIncomplete = fmt.Errorf("this member waits for the compaction logs of another: %w", reader.ErrNotMended)

// holding describes the part of a compaction log that opening would not copy again.
type holding struct {
	First   int64 `json:"first"` // queue offsets
	End     int64 `json:"end"`
	Covered int64 `json:"covered"`
	Files   int   `json:"files"`
	Losses  int   `json:"losses"` // that opening has reported, and that the member has gone on with
}

func (q *queue) holdingBelow(at int64) holding {
	h := holding{Covered: q.log.Covered()} // first, so that it explains the files of a round that ends now
	for i, f := range q.log.Files() {
		if i == 0 {
			h.First = f.First
		}
		h.End = min(at, f.End)
		if f.First < at {
			h.Files++
		}
	}
	h.Losses = q.countLosses()
	return h
}

func (q *queue) countLosses() (losses int) {
	for _, n := range q.log.Notices() {
		if n.Loss {
			losses++
		}
	}
	return losses
}

// lacks reports whether something is gone that no later round or removal explains. The record of such a removal is still in the
// commit log, because the inventory is renewed before each segment goes.
func (q *queue) lacks(had holding) bool {
	has, floor := q.holdingBelow(had.End), q.floor()
	endsEarly := max(has.End, floor) < had.End
	roundOrRemoval := has.Covered > had.Covered || floor > had.First
	missesFiles := has.Files < had.Files && !roundOrRemoval
	return endsEarly || has.Losses > had.Losses || missesFiles
}

// listedHolding is an entry of inventoryFile.
type listedHolding struct {
	Name compactlog.Name `json:"name"`
	holding
}

// takeInventory saves what the store must keep once the commit log starts at a physical offset.
func (s *Service) takeInventory(ctx context.Context, logStart int64) error {
	if s.opts.Member == nil && len(s.all()) == 0 {
		return nil
	}
	return s.copying.Do(ctx, func() error {
		s.saveBeginnings()
		if s.opts.Member == nil || s.closed.Load() || s.incomplete.Load() {
			return nil
		}
		var list []listedHolding
		for _, q := range s.compacted() {
			if q.checkWhole() != nil {
				return nil // the old inventory shows the loss after a restart
			}
			first, _ := q.logged()
			if logStart > 0 && q.source() != nil {
				first, _ = q.source().MinFor(logStart) // after a failure the entry claims less
			}
			if h := q.holdingBelow(max(first, q.log.Covered())); h.Files > 0 {
				list = append(list, listedHolding{q.name, h})
			}
		}
		text, _ := json.Marshal(list) // plain data cannot fail
		stillEmpty := len(list) == 0 && s.inventory == nil
		if stillEmpty || bytes.Equal(text, s.inventory) {
			return nil
		}
		if safefile.Replace(s.opts.FS, inventoryFile, text, 0o640) != nil { // a full disk must still delete segments
			return s.dropInventory()
		}
		s.inventory = text
		return nil
	})
}

func (s *Service) dropInventory() error {
	s.inventory = nil
	return safefile.Remove(s.opts.FS, inventoryFile)
}

// checkInventory makes a member want the files that it has lost. It runs before anything is copied, which would hide the loss.
func (s *Service) checkInventory() (err error) {
	if s.opts.Member == nil {
		return nil
	}
	if _, err := s.readFile(WantedFile); !errors.Is(err, fs.ErrNotExist) {
		s.incomplete.Store(true)
		if err != nil { // the file may not exist, and then only the inventory shows a loss
			return err
		}
		return s.dropInventory()
	}
	if s.inventory, err = s.readFile(inventoryFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var list []listedHolding
	if err == nil && json.Unmarshal(s.inventory, &list) != nil {
		s.opts.Logger.Warn("the list of compaction files is damaged, and is written again", "file", inventoryFile)
	}
	loss := s.unreadable
	for _, had := range list {
		q := s.queues[had.Name]
		if q == nil {
			q = s.newQueue(had.Name, s.dir.New(had.Name))
		}
		if loss == nil && s.Has(had.Name.Topic) && q.lacks(had.holding) {
			loss = q.wrap(fmt.Errorf("it had %d sound files with the queue offsets %d to %d", had.Files, had.First, had.End-1))
		}
	}
	if loss == nil {
		return nil
	}
	s.opts.Logger.Error("compaction files are missing or damaged; they come from another member", "err", loss)
	return s.Want()
}

func (s *Service) readFile(name string) ([]byte, error) {
	return safefile.Read(s.opts.FS, name, layout.Limit(name))
}

// tolerates reports whether opening goes on after an error, because other members can replace the files.
func (s *Service) tolerates(err error) bool {
	if s.opts.Member == nil || !errors.Is(err, mappedfile.ErrCorrupt) {
		return false
	}
	s.unreadable = err
	return true
}

// Want records durably that the member needs the compaction logs of another. Reads fail until [Service.Complete].
func (s *Service) Want() error {
	return s.copying.Do(context.Background(), func() error {
		if s.incomplete.Swap(true) {
			return nil
		}
		if err := safefile.Replace(s.opts.FS, WantedFile, nil, 0o640); err != nil {
			return err
		}
		return s.dropInventory()
	})
}

// Wants reports whether the member needs the compaction logs of another.
func (s *Service) Wants() bool { return s.incomplete.Load() }

// Complete lets the member go on with the files that it has. It fails if Open could not read some of them.
func (s *Service) Complete() error {
	err := s.unreadable
	if err == nil {
		err = safefile.Remove(s.opts.FS, WantedFile)
	}
	for _, q := range s.all() {
		q.acceptDamage()
	}
	s.broken.Store(false)
	s.incomplete.Store(err != nil)
	return err
}

func (s *Service) checkComplete() error {
	if s.incomplete.Load() {
		return errIncomplete
	}
	return nil
}
