package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// metadata is what RocketMQ remembers about its uploads.
type metadata struct {
	brokers map[string]listing
}

// listing holds the files of one broker, sorted by position.
type listing map[folder][]listed

type folder struct {
	Name
	kind Kind
}

type listed struct{ start, size, firstTime int64 }

// loadMetadata falls back to the backup, or to an empty result. The error says why.
func loadMetadata(store mappedfile.FS) (m metadata, problem error) {
	for _, name := range []string{MetadataFile, MetadataFile + ".bak"} {
		b, err := safefile.Read(store, name, layout.Limit(name))
		if err == nil {
			if m, err = decodeMetadata(b); err == nil {
				return m, problem
			}
		}
		problem = cmp.Or(problem, err)
	}
	return metadata{}, problem
}

func decodeMetadata(b []byte) (metadata, error) {
	m, r := metadata{map[string]listing{}}, fastjson.NewFileReader(b)
	missing := errors.New("it has no commitLogFileSegmentTable")
	r.Object(func(table string) {
		switch table {
		case "commitLogFileSegmentTable":
			missing = nil
			m.readTable(r, Records)
		case "consumeQueueFileSegmentTable":
			m.readTable(r, Units)
		case "indexFileSegmentTable":
			m.readTable(r, Keys)
		case "topicMetadataTable":
			r.Object(func(string) { checkTopic(r) })
		}
	})
	return m, cmp.Or(r.Err(), r.End(), missing)
}

// checkTopic reads the entry of a topic, and fails unless its id is a number. It keeps nothing, because each record names its topic.
func checkTopic(r *fastjson.Reader) {
	r.Object(func(field string) {
		if field == "topicId" {
			r.Int64()
		}
	})
}

func (m metadata) readTable(r *fastjson.Reader, kind Kind) {
	r.Object(func(key string) {
		key = strings.ReplaceAll(strings.Clone(key), `\`, "/")
		name, ok := parseName(key)
		if !ok || strings.Count(key, "/") != 2 || !fs.ValidPath(key) {
			r.Fail(fmt.Errorf("%q is not BROKER/TOPIC/QUEUE", key))
		}
		var files []listed
		r.Object(func(string) { files = append(files, readListed(r)) })
		if len(files) == 0 {
			return
		}
		slices.SortFunc(files, func(a, b listed) int { return cmp.Compare(a.start, b.start) })
		broker := path.Dir(path.Dir(key))
		if m.brokers[broker] == nil {
			m.brokers[broker] = listing{}
		}
		m.brokers[broker][folder{name, kind}] = files
	})
}

func readListed(r *fastjson.Reader) (l listed) {
	r.Object(func(field string) {
		switch field {
		case "baseOffset":
			l.start = r.Int64()
		case "size":
			l.size = r.Int64()
		case "beginTimestamp":
			l.firstTime = r.Int64()
		}
	})
	if min(l.start, l.size) < 0 || max(l.start, l.size) >= maxStart {
		r.Fail(fmt.Errorf("impossible file of %d bytes at position %d", l.size, l.start))
	}
	return l
}

// queues returns the queues with uploaded records, sorted.
func (l listing) queues() (names []Name) {
	for f, files := range l {
		if f.kind == Records && slices.ContainsFunc(files, func(l listed) bool { return l.size > 0 }) {
			names = append(names, f.Name)
		}
	}
	slices.SortFunc(names, Name.Compare)
	return names
}

// end returns the position after the last file of a folder.
func (l listing) end(f folder) (end int64) {
	for _, file := range l[f] {
		end = max(end, file.start+file.size)
	}
	return end
}
