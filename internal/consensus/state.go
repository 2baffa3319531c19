package consensus

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/message"
)

// state is the result of all applied entries, apart from the log's bytes. Its JSON is a snapshot; see fsm.go.
type state struct {
	Format int    `json:"format"`
	Index  uint64 `json:"index"` // of the last entry
	Start  int64  `json:"start"` // bounds of the log
	End    int64  `json:"end"`
	Time   int64  `json:"time"` // store time of the last record

	Sums    segmentSums            `json:"sums"`
	Peers   []string               `json:"peers"`             // addresses that may be members
	Next    queueOffsets           `json:"next"`              // by topic
	Offsets queueOffsets           `json:"offsets"`           // by topic@group
	Delays  map[int]progress.Delay `json:"delays"`            // by level
	Tables  map[string][]byte      `json:"tables"`            // by file name
	Kinds   []string               `json:"kinds,omitempty"`   // see setFormat
	Release int                    `json:"release,omitempty"` // that all members run; 0 before the first upgrade

	Compaction compacted.Policy `json:"compaction,omitzero"`
	Kept       keptList         `json:"kept,omitzero"`

	batchOffsets []progress.Offset // by the batches of the last entry
}

func newState() *state {
	return &state{
		Format: format, Sums: segmentSums{}, Next: queueOffsets{}, Offsets: queueOffsets{},
		Delays: map[int]progress.Delay{}, Tables: map[string][]byte{},
	}
}

func readState(r io.Reader) (*state, error) {
	s := newState()
	err := json.NewDecoder(r).Decode(s)
	if err == nil {
		err = cmp.Or(checkFormat(s.Format), checkKnown(s.Release))
	}
	if err == nil && !s.usesCompaction() { // the snapshots of v0.2.0 kept the attribute without following it
		s.Compaction, _, err = s.Compaction.After(s.Tables[topicsFile()], 0)
	}
	if err != nil {
		return nil, fmt.Errorf("raft's snapshot: %w", err)
	}
	return s, nil
}

func (s *state) clone() *state {
	c := *s
	c.Next, c.Offsets, c.Delays, c.Tables = s.Next.clone(), s.Offsets.clone(), maps.Clone(s.Delays), maps.Clone(s.Tables)
	c.Sums, c.batchOffsets = maps.Clone(s.Sums), nil
	return &c
}

// advance moves the state past the log bytes of an entry.
func (s *state) advance(b []byte, segmentSize int64) error {
	s.batchOffsets = s.batchOffsets[:0]
	s.Sums.extend(s.End, b, segmentSize)
	for len(b) > 0 {
		size := blankSize(b)
		if size == 0 {
			r, err := commitlog.Decode(b)
			if err == nil && batchlog.IsTrailer(&r) {
				s.batchOffsets, err = appendBatchOffsets(s.batchOffsets, &r)
			}
			if err != nil {
				return fmt.Errorf("record at offset %d: %w", s.End, err)
			}
			if queues, id := s.Next.sequenceOf(&r); queues != nil {
				queues[id] = r.QueueOffset + 1
			}
			s.Next.countClaims(&r)
			size, s.Time = int(r.Size), r.StoreTimestamp
		}
		b, s.End = b[size:], s.End+int64(size)
	}
	for i, p := range s.batchOffsets {
		if isRemoval(p) {
			s.Offsets.drop(p)
		} else {
			s.Offsets.setAll(s.batchOffsets[i : i+1])
		}
	}
	return nil
}

// blankSize returns the length of the blank at the start of b, or 0 if there is none.
func blankSize(b []byte) int {
	if !commitlog.IsBlank(b) {
		return 0
	}
	return int(min(int64(binary.BigEndian.Uint32(b)), int64(len(b))))
}

func (s *state) edit(e *edit) {
	s.Release = max(s.Release, e.Release)
	if e.Delay != nil {
		s.Delays[e.Delay.Level] = *e.Delay
	}
	s.Offsets.setAll(e.Offsets)
	for _, p := range e.Dropped {
		s.Offsets.drop(p)
	}
	maps.Copy(s.Tables, e.Tables)
	if e.Start > 0 && e.Start >= s.Start { // the list of an earlier boundary lacks the records up to Start
		s.Start, s.Kept = e.Start, e.Kept
		maps.DeleteFunc(s.Sums, func(segment int64, _ uint32) bool { return segment < s.Start })
	}
	if e.Peers != nil {
		s.Peers = e.Peers
	}
}

// forStore returns the store's part of the state. It shares Next with s.
func (s *state) forStore() assembly.State {
	out := assembly.State{Next: s.Next, Offsets: s.Offsets.list()}
	for _, level := range slices.Sorted(maps.Keys(s.Delays)) {
		out.Delays = append(out.Delays, s.Delays[level])
	}
	return out
}

// queueOffsets holds queue offsets by a name and a queue id.
type queueOffsets map[string]map[int32]int64

func (o queueOffsets) clone() queueOffsets {
	c := make(queueOffsets, len(o))
	for name, queues := range o {
		c[name] = maps.Clone(queues)
	}
	return c
}

// sequenceOf returns the map and the key of the counter that numbers a record. The map is nil for a rollback.
func (o queueOffsets) sequenceOf(r *commitlog.Record) (map[int32]int64, int32) {
	topic, id := r.Topic, r.QueueID
	switch r.SysFlag.Transaction() {
	case message.FlagRollback:
		return nil, 0
	case message.FlagPrepared:
		topic, id = nil, 0
	}
	return o.of(topic), id
}

// of returns the counters of a topic, and adds them if they are missing.
func (o queueOffsets) of(topic []byte) map[int32]int64 {
	queues := o[string(topic)]
	if queues == nil {
		queues = map[int32]int64{}
		o[string(topic)] = queues
	}
	return queues
}

func offsetKey(p progress.Offset) string { return p.Topic + "@" + p.Group }

func (o queueOffsets) setAll(list []progress.Offset) {
	for _, p := range list {
		key := offsetKey(p)
		if o[key] == nil {
			o[key] = map[int32]int64{}
		}
		o[key][p.QueueID] = p.Offset
	}
}

func (o queueOffsets) drop(p progress.Offset) {
	key := offsetKey(p)
	delete(o[key], p.QueueID)
	if len(o[key]) == 0 {
		delete(o, key)
	}
}

// list returns consumer offsets in order.
func (o queueOffsets) list() (all []progress.Offset) {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		topic, group := config.SplitKey(key)
		for _, id := range slices.Sorted(maps.Keys(o[key])) {
			all = append(all, progress.Offset{Topic: topic, Group: group, QueueID: id, Offset: o[key][id]})
		}
	}
	return all
}

// changesTo returns the edit that turns the consumer offsets o into list. It consumes o.
func (o queueOffsets) changesTo(list []progress.Offset) *edit {
	e := &edit{}
	for _, p := range list {
		queues := o[offsetKey(p)]
		if at, ok := queues[p.QueueID]; !ok || at != p.Offset {
			e.Offsets = append(e.Offsets, p)
		}
		delete(queues, p.QueueID)
	}
	e.Dropped = o.list()
	return e
}
