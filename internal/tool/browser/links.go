package browser

import (
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A unit, a finding or a record may point to a place that has expired or never existed. These functions return "" for such a
// place, and the page then shows text without a link.

// recordLink returns the address of the record at a physical offset.
func (s *Server) recordLink(offset int64) string {
	if _, ok, _ := s.dir.RecordAt(offset, finding.Ignore); !ok {
		return ""
	}
	return page.Link("/record", "offset", offset)
}

// hexLink returns the address of the page that explains a byte of a file.
func (s *Server) hexLink(file string, offset int64) string {
	if !explain.Exists(s.dir, file, offset) {
		return ""
	}
	return page.Link("/hex", "file", file, "offset", offset)
}

// evidenceLink returns the address of a place in a file: that of the record that starts there, otherwise that of the bytes.
func (s *Server) evidenceLink(file string, offset int64) string {
	if dir, name := path.Split(file); dir == "commitlog/" {
		start, _ := mappedfile.ParseSegmentName(name)
		if link := s.recordLink(start + offset); link != "" {
			return link
		}
	}
	return s.hexLink(file, offset)
}

// topicLink returns the address of all that the store has in a topic, with further parameters.
func topicLink(topic string, namesAndValues ...any) string {
	switch {
	case topic == "":
		return ""
	case names.Added(topic):
		return page.Link("/records", "topic", topic)
	}
	return page.Link("/messages", append(namesAndValues, "topic", topic)...)
}

// keyLink returns the address of the search for a key, which may look like an expression.
func keyLink(key string) string {
	if text, ok := plainText(key); !ok || text != key || names.EscapeControls(key) != key {
		key = strconv.Quote(key)
	}
	return page.Link("/messages", "q", key)
}
