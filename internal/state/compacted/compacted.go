// Package compacted works out which topics of a store are compacted.
//
// A lone store follows the attribute cleanup.policy in its table of topics. A member of a broker group follows the [Policy] that
// it has saved, because its table may be older or newer. Without either, the topics with a compaction log are compacted.
package compacted

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Topics returns the compacted topics of a store, sorted.
func Topics(fsys mappedfile.FS) ([]string, error) {
	if _, err := safefile.Read(fsys, layout.MemberIdentity, maxFile); err == nil { // a former member may have left its policy
		if saved, err := Load(fsys); saved != nil {
			return saved.Names(), nil
		} else if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
			return nil, err
		}
	}
	return compactlog.Topics(fsys)
}

// In returns the topics that a table marks as compacted, sorted.
func In(table *config.Topics) (topics []string) {
	for name, t := range table.Table.All() {
		if compactlog.IsCompacted(t) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// Policy is what a broker group has agreed on. Its map never changes.
type Policy struct {
	// Topics holds the physical offset at which the group's log started when each topic became compacted. Older messages are
	// not copied, because other members may have deleted them.
	Topics map[string]int64 `json:"topics,omitempty"`
	// Sizes are the same for all members, because they limit a message.
	Sizes compactlog.Sizes `json:"sizes,omitzero"`
}

// Names returns the compacted topics, sorted.
func (p Policy) Names() []string { return slices.Sorted(maps.Keys(p.Topics)) }

// Equal reports whether two policies are the same.
func (p Policy) Equal(other Policy) bool {
	return p.Sizes == other.Sizes && maps.Equal(p.Topics, other.Topics)
}

// After returns the policy for the text of the group's next table, and reports whether it has new topics. Those begin at logStart.
func (p Policy) After(text []byte, logStart int64) (next Policy, grown bool, _ error) {
	next.Sizes = p.Sizes
	if !bytes.Contains(text, []byte(compactlog.PolicyCompaction)) { // the table may be large
		return next, false, nil
	}
	var table config.Topics
	if err := config.Decode(text, &table); err != nil {
		return next, false, fmt.Errorf("the group's table of topics: %w", err)
	}
	next.Topics = map[string]int64{}
	for _, name := range In(&table) {
		from, known := p.Topics[name]
		next.Topics[name] = from
		if !known {
			next.Topics[name], grown = logStart, true
		}
	}
	return next, grown, nil
}

// Saved is the content of a member's layout.CompactedTopics, in JSON.
type Saved struct {
	Policy
	Index uint64 `json:"index"` // of the entry or snapshot that has brought it
	Sum   uint32 `json:"sum"`   // CRC-32C of the compact JSON with a sum of 0
}

const maxFile = 40 << 20

func (s Saved) sum() uint32 {
	s.Sum = 0
	text, _ := json.Marshal(s) // plain data cannot fail
	return crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli))
}

// Save replaces the file, atomically and durably.
func (s Saved) Save(fsys mappedfile.FS, perm fs.FileMode) error {
	s.Sum = s.sum()
	text, _ := json.MarshalIndent(s, "", "\t") // plain data cannot fail
	return safefile.Replace(fsys, layout.CompactedTopics, text, perm)
}

// Load returns the saved policy, or nil if there is none. A damaged file gives a [*mappedfile.CorruptError].
func Load(fsys mappedfile.FS) (*Saved, error) {
	text, err := safefile.Read(fsys, layout.CompactedTopics, maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	s := new(Saved)
	if json.Unmarshal(text, s) != nil || s.Sum != s.sum() {
		return nil, &mappedfile.CorruptError{File: layout.CompactedTopics, Err: errors.New("wrong checksum; start the member, and raft's log restores the file")}
	}
	return s, nil
}
