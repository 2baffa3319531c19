package compactlog

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The topic attribute, and its value, that make a topic compacted.
const (
	PolicyAttribute  = "cleanup.policy"
	PolicyCompaction = "COMPACTION"
)

// IsCompacted reports whether a topic's settings ask for compaction.
func IsCompacted(t *config.Topic) bool {
	policy, _ := t.Attributes.Get(PolicyAttribute)
	return policy == PolicyCompaction
}

// Topics returns the compacted topics of a store, sorted. Without a usable topic table, those are the topics with a compaction log.
func Topics(fsys mappedfile.FS) (names []string, _ error) {
	var table config.Topics
	queues, err := listQueues(fsys)
	if err != nil {
		return nil, err
	}
	if len(queues) == 0 && !mayNamePolicy(fsys, table.File()) && !mayNamePolicy(fsys, table.File()+".bak") {
		return nil, nil
	}
	var fallback *config.Notice
	e, err := entryOf(fsys, table.File())
	safeToOpen := e == nil || isFile(e)
	if err == nil && safeToOpen {
		fallback, err = config.Load(fsys, &table)
	}
	if _, damaged := errors.AsType[*config.DamageError](err); err != nil && !damaged && !errors.Is(err, fs.ErrPermission) {
		return nil, err // only a broker needs a sound table, and it reports the others
	}
	if errors.Is(err, fastjson.ErrWide) {
		return nil, err // the table is sound, and may name a topic that has no compaction log yet
	}
	for name, t := range table.Table.All() {
		if IsCompacted(t) {
			names = append(names, name)
		}
	}
	if table.Table.Len() == 0 || fallback != nil { // a backup may date from before the newest topic
		for _, q := range queues {
			names = append(names, q.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// mayNamePolicy saves ordinary stores the decoding of their topic table, which can be large.
func mayNamePolicy(fsys mappedfile.FS, name string) bool {
	b, err := readFile(fsys, name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return fastjson.IsWide(b) || bytes.Contains(b, []byte(PolicyCompaction)) || bytes.Contains(b, []byte(`\u00`))
}
