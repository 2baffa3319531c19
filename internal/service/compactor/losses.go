package compactor

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// beginningsFile is JSON: a beginning for each queue of a lone store. It lies outside compaction/, whose loss it must show.
const beginningsFile = layout.Beginnings

// beginning says where a compaction log begins, and why. Its files cannot tell a loss there from a round or a trim.
type beginning struct {
	First   int64 `json:"first"` // queue offsets
	Covered int64 `json:"covered"`
	Floor   int64 `json:"floor"`
	Removal int64 `json:"removal"` // physical offset
}

// saveBeginnings must run before the record of a removal expires. The caller holds copying.
func (s *Service) saveBeginnings() {
	if s.opts.Member != nil || s.closed.Load() {
		return
	}
	beginnings := map[string]beginning{}
	for _, q := range s.compacted() {
		h := beginning{Covered: q.log.Covered()} // first, so that it explains a round that ends now
		h.Floor, h.Removal = s.opts.Removals.ArchiveFloor(q.source())
		h.First, _ = q.log.Bounds()
		if q.copied() > 0 {
			beginnings[q.name.String()] = h
		}
	}
	text, _ := json.Marshal(beginnings) // plain data cannot fail
	stillEmpty := len(beginnings) == 0 && s.beginnings == nil
	if stillEmpty || bytes.Equal(text, s.beginnings) {
		return
	}
	s.beginnings = text
	if len(beginnings) == 0 || safefile.Replace(s.opts.FS, beginningsFile, text, 0o640) != nil {
		_ = safefile.Remove(s.opts.FS, beginningsFile) // an old one can cause a needless warning
	}
}

// checkBeginnings compares the logs with what they were, and warns of lost files until somebody removes [archive.LossFile].
func (s *Service) checkBeginnings(foreign bool) ([]compactlog.Notice, error) {
	if s.opts.Member != nil || len(s.all()) == 0 {
		return nil, nil
	}
	var beginnings map[string]*beginning
	if s.beginnings, _ = s.readFile(beginningsFile); json.Unmarshal(s.beginnings, &beginnings) != nil {
		beginnings = nil
	}
	known, _ := s.readFile(archive.LossFile) // most stores have none
	text := string(known)
	for _, q := range s.compacted() {
		h := beginnings[q.name.String()]
		if err := q.bringBack(h); err != nil {
			return nil, q.wrap(err)
		}
		for _, loss := range q.losses(h, foreign) {
			if line := q.name.String() + " " + loss + "\n"; !strings.Contains(text, line) {
				text += line
			}
		}
	}
	if text == "" {
		return nil, nil
	}
	if len(text) > len(known) && !s.opts.ReadOnly {
		_ = safefile.Replace(s.opts.FS, archive.LossFile, []byte(text), 0o640) // a full disk must still open
	}
	return []compactlog.Notice{{File: archive.LossFile, Loss: true, Text: archive.DescribeLoss(text)}}, nil
}

// bringBack copies the messages again whose removal a repair has cut from the commit log.
func (q *queue) bringBack(h *beginning) (err error) {
	start, _ := q.store.Reader().Bounds()
	from, end := q.logged()
	from = max(from, q.floor())
	if from >= end { // the commit log has nothing to bring back, and the copies may be the only ones
		return nil
	}
	if first, _ := q.log.Bounds(); h != nil && h.Removal >= start && min(h.Floor, first) > from {
		_, err = q.startAgain(from)
	}
	return err
}

// losses describes the missing files that the commit log cannot replace. foreign is set if only RocketMQ has written the store.
func (q *queue) losses(h *beginning, foreign bool) (texts []string) {
	files, floor := q.log.Files(), q.floor()
	first, _ := q.logged()
	if len(files) > 0 {
		first = files[0].First
	}
	for i := 1; i < len(files); i++ {
		if a, b := files[i-1], files[i]; a.Full && b.Start > a.Start+q.dir.Sizes().Log && b.First > max(a.End, floor) {
			texts = append(texts, fmt.Sprintf("lacks the files with the queue offsets %d to %d", a.End, b.First-1))
		}
	}
	startsLate := len(files) == 0 || files[0].Start > 0 // a round that keeps anything writes from position 0
	unexplained := foreign
	if h != nil {
		trimmed, compacted := max(floor, h.Floor) > h.First, q.log.Covered() > h.Covered
		unexplained = h.First < first && !trimmed && !compacted
	}
	if startsLate && first > floor && unexplained {
		texts = slices.Insert(texts, 0, fmt.Sprintf("lacks the files below queue offset %d", first))
	}
	return texts
}
