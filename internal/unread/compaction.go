package unread

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The topic attribute, and its value, that make a topic compacted.
const (
	PolicyAttribute  = "cleanup.policy"
	PolicyCompaction = "COMPACTION"
)

const topicsFile = "config/topics.json"

// IsCompacted reports whether a topic's settings ask for compaction.
func IsCompacted(t *config.Topic) bool {
	policy, _ := t.Attributes.Get(PolicyAttribute)
	return policy == PolicyCompaction
}

// Refusal explains why a compacted topic accepts no messages.
func Refusal(topic string) string {
	return topic + " is a compacted topic: RocketMQ serves it only from its compaction log, which rocketstore does not write; " +
		"send the message to a RocketMQ 5 broker, or to another topic"
}

// findCompaction returns nil if no topic is compacted and no compaction log is left. Every 5.x broker creates the folder itself.
func findCompaction(fsys mappedfile.FS) (*Part, error) {
	p := &Part{Path: CompactionDir, queues: map[string][]int32{}}
	for _, root := range []string{CompactionDir + "/compactionLog", CompactionDir + "/compactionCq"} {
		for _, topic := range p.subfolders(fsys, root) {
			for _, queue := range p.subfolders(fsys, path.Join(root, topic)) {
				if len(p.list(fsys, path.Join(root, topic, queue))) > 0 {
					p.addQueue(topic, queue)
				}
			}
		}
	}
	var err error
	if len(p.queues) > 0 || mayNameCompaction(fsys, topicsFile) || mayNameCompaction(fsys, topicsFile+".bak") {
		err = p.readPolicies(fsys)
	}
	if len(p.queues)+len(p.Compacted) == 0 && p.unknown == nil {
		return nil, err
	}
	return p, err
}

// list returns the entries of a folder, and notes if it cannot be read.
func (p *Part) list(fsys mappedfile.FS, dir string) []fs.DirEntry {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		if e, _ := entry(fsys, CompactionDir); e != nil && !e.Type().IsRegular() {
			p.unknown = err
		}
	}
	return entries
}

func (p *Part) subfolders(fsys mappedfile.FS, dir string) (names []string) {
	for _, e := range p.list(fsys, dir) {
		if e.IsDir() || e.Type() == fs.ModeSymlink {
			names = append(names, e.Name())
		}
	}
	return names
}

// readPolicies sets Compacted. Without a usable topic table, every topic with a compaction log counts as compacted.
func (p *Part) readPolicies(fsys mappedfile.FS) error {
	var topics config.Topics
	e, err := entry(fsys, topicsFile)
	if err == nil && (e == nil || isFile(e)) {
		_, err = config.Load[mappedfile.File](fsys, &topics)
	}
	for name, t := range topics.Table.All() {
		if IsCompacted(t) {
			p.Compacted = append(p.Compacted, name)
		}
	}
	if topics.Table.Len() == 0 {
		p.Compacted = slices.Collect(maps.Keys(p.queues))
	}
	slices.Sort(p.Compacted)
	if _, damaged := errors.AsType[*config.DamageError](err); damaged || errors.Is(err, fs.ErrPermission) {
		return nil // only a broker needs the table, and it reports this
	}
	return err
}

// mayNameCompaction saves ordinary stores the decoding of their topic table, which can be large.
func mayNameCompaction(fsys mappedfile.FS, name string) bool {
	b, err := readFile(fsys, name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	b, _ = fastjson.ToUTF8(b)
	return bytes.Contains(b, []byte(PolicyCompaction)) || bytes.Contains(b, []byte(`\u00`))
}

// TopicsVersion returns a text that changes when the topic table is saved with other topics.
func TopicsVersion(fsys mappedfile.FS) string {
	if e, _ := entry(fsys, topicsFile); e != nil {
		if info, err := e.Info(); err == nil {
			return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
		}
	}
	return ""
}

// isFile rules out folders, and pipes and devices, which could block.
func isFile(e fs.DirEntry) bool { return e.Type().IsRegular() || e.Type() == fs.ModeSymlink }

// maxFile bounds the bytes that are read of a settings file.
const maxFile = 256 << 20

func readFile(fsys mappedfile.FS, name string) ([]byte, error) {
	switch e, err := entry(fsys, name); {
	case err != nil:
		return nil, err
	case e == nil || !isFile(e):
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	return safefile.ReadSized(name, f, maxFile)
}
