package erase

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// Receipt describes an erasure. It holds no erased text, and nothing of the expression.
type Receipt struct {
	// Resumed says that the messages of an interrupted run are included.
	Resumed bool `json:"resumed"`
	// Messages counts a message once, however many copies it has.
	Messages     int      `json:"messages"`
	Records      []Copy   `json:"records"`
	IndexEntries int      `json:"indexEntries"`
	Files        []string `json:"files"`
	// Skipped counts the records for which the condition had no answer.
	Skipped int64 `json:"skipped"`
	// Unreachable lists what keeps, or may keep, text of these messages.
	Unreachable []Place    `json:"unreachable"`
	Leftovers   []Leftover `json:"leftovers"`
}

// Copy is a changed record, or a changed message inside a batch.
type Copy struct {
	Kind        string `json:"kind"`
	Topic       string `json:"topic"`
	QueueID     int32  `json:"queueId"`
	QueueOffset int64  `json:"queueOffset"`
	File        string `json:"file"`
	Offset      int64  `json:"offset"` // in the file
	Size        int    `json:"size"`
}

// Place is a file or folder with an explanation.
type Place struct {
	File string `json:"file"`
	Why  string `json:"why"`
}

// Leftover is a file that keeps one of [Options.Terms], for example in a tag or in a message that does not match.
type Leftover struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"` // of one place
	Places int    `json:"places"`
	Term   int    `json:"term"` // from 1
	In     string `json:"in"`   // the kind of place, such as "a tag"
}

func (p *Plan) cannotReach(name, why string) {
	if place := (Place{name, why}); !slices.Contains(p.Unreachable, place) {
		p.Unreachable = append(p.Unreachable, place)
	}
}

// reportCopy adds a changed piece to the receipt.
func (p *Plan) reportCopy(f *file, in *piece) {
	c := Copy{string(f.area), string(in.rec.Topic), in.rec.QueueID, in.rec.QueueOffset, f.name, int64(in.at), in.size}
	switch {
	case in.condition != sound:
		c.Kind, c.Topic = "damaged", "" // after a wrong length, the topic is a part of the body
	case isBookkeeping(&in.rec):
		c.Kind = "last error"
	case parseTrace(in) != nil:
		c.Kind = "trace"
	default:
		if f.isLive(in) {
			c.Kind = kindOf(&in.rec)
		}
		eachMessage(&in.rec, func(m *record) {
			if id := p.identify(in, m); p.chosen.has(id) {
				if !p.counted.has(id) {
					p.counted.add(id)
					p.Messages++
				}
				c.QueueOffset = m.QueueOffset
				p.Records = append(p.Records, c)
			}
		})
		return
	}
	p.Records = append(p.Records, c)
}

// reportBundle reports a file whose first piece shows an export, gzip, zip, zstd, xz or bzip2.
func (p *Plan) reportBundle(f *file, in *piece) {
	if in.at == 0 && bytes.Contains(in.raw[:min(len(in.raw), 4096)], []byte(`"record":"`)) {
		p.cannotReach(f.name, "an export, which is not searched: delete it")
	}
	for _, magic := range []string{"\x1f\x8b\x08", "PK\x03\x04", "\x28\xb5\x2f\xfd", "\xfd7zXZ", "BZh9"} {
		if in.at == 0 && bytes.HasPrefix(in.raw, []byte(magic)) {
			p.cannotReach(f.name, "a compressed file, which is not searched")
		}
	}
}

// reportOtherStores reports the places outside the log that the directory knows of.
func (p *Plan) reportOtherStores() {
	for _, f := range p.files {
		switch {
		case len(p.Records) == 0:
		case f.name == "epochFileCheckpoint":
			p.cannotReach(f.name, "a controller manages this broker: erase on its other replicas too")
		case strings.HasPrefix(f.name, layout.MessageDatabase+"/") && (strings.HasSuffix(f.name, ".sst") || strings.HasSuffix(f.name, ".log")):
			p.cannotReach(layout.MessageDatabase, "RocksDB is not changed; with indexRocksDBEnable it keeps the keys until they expire")
		}
	}
	for _, f := range p.changedFiles() {
		p.Files = append(p.Files, f.name)
		if isLinked(p.locate(f)) && !slices.ContainsFunc(p.journal.Links, func(l Place) bool { return l.File == f.name }) {
			p.journal.Links = append(p.journal.Links, Place{f.name, p.describeLink(f)})
		}
	}
	p.Unreachable = append(p.Unreachable, p.journal.Links...)
}

// describeLink names the other hard links of a file, as far as they are in the store's neighbours.
func (p *Plan) describeLink(f *file) string {
	parts := []string{"a hard link to this file, such as a snapshot, keeps the old content"}
	if dir, err := filepath.Abs(p.opts.Dir); err == nil && p.opts.Dir != "" {
		neighbours, _ := os.ReadDir(filepath.Dir(dir)) // the inode is named in any case
		for _, e := range neighbours {
			other := filepath.Join(filepath.Dir(dir), e.Name())
			if info, err := os.Stat(filepath.Join(other, f.name)); err == nil && e.IsDir() && other != dir && os.SameFile(info, f.info) {
				parts = append(parts, "erase in "+other+" too")
			}
		}
	}
	if n := inode(f.info); n != 0 {
		parts = append(parts, fmt.Sprintf(`"find MOUNTPOINT -xdev -inum %d" lists all links`, n))
	}
	return strings.Join(parts, "; ")
}
