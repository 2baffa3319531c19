package erase

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// cloudTracePrefix starts the trace topics of clients with the access channel CLOUD.
const cloudTracePrefix = names.SystemPrefix + "TRACE_DATA_"

// traces is the body of a trace message, which has lines about several messages.
type traces struct {
	body  []byte // decompressed
	lines []traceLine
}

// traceLine is one event. Its slices alias the body.
type traceLine struct {
	trace.Record
	text, keys []byte
}

// keysField returns the number of the field with the keys, by the start of a line. It is 0 for none, and -1 for other text.
func keysField(line []byte) int {
	switch kind, _, _ := bytes.Cut(line[:min(len(line), 16)], []byte{1}); string(kind) {
	case "Pub", "SubBefore", "EndTransaction":
		return 7
	case "SubAfter":
		return 5
	case "Recall":
		return 0
	}
	return -1
}

// parseTrace returns nil unless a piece is a trace message. Clients may send those to any topic.
func parseTrace(in *piece) *traces {
	r := &in.rec
	if r.SysFlag.Has(message.FlagCompressed) && (keysOf(r) == nil || message.Lookup(r.Properties, message.PropertyTags) != nil) {
		return nil // without the cost of decompressing
	}
	body := read.SentBody(r)
	if keysField(body) < 0 {
		return nil
	}
	t := &traces{body: body}
	for text := range bytes.SplitSeq(body, []byte{2}) {
		for c, err := range trace.Decode(text) {
			if err != nil && len(t.lines) == 0 && string(r.Topic) != names.TraceTopic {
				return nil
			}
			line := traceLine{Record: c, text: text}
			if line.Keys != "" {
				line.keys = bytes.Split(text, []byte{1})[keysField(text)]
			}
			t.lines = append(t.lines, line)
		}
	}
	return t
}

// chooseTraces selects the lines that match by their keys. Their messages may have expired, or be on another broker.
func (p *Plan) chooseTraces(in *piece, t *traces) {
	u := unknown{physicalOffset: true, queue: true, queueOffset: true}
	view := in.rec
	view.SysFlag &^= compressionBits
	match := func(line *traceLine, topic, keys string) bool {
		view.Topic, view.Body = []byte(topic), line.text
		if keys == "" {
			view.Body = bytes.ReplaceAll(line.text, line.keys, nil)
		}
		view.Properties = []byte("UNIQ_KEY\x01" + line.MessageID + "\x02TAGS\x01" + line.Tags + "\x02KEYS\x01" + keys + "\x02")
		return p.matchDespite(u, &view)
	}
	for i := range t.lines {
		line := &t.lines[i]
		if line.keys == nil {
			continue
		}
		own := string(in.rec.Topic)
		byKeys := func(topic string) bool {
			return topic != "" && match(line, topic, line.Keys) && !match(line, topic, "")
		}
		byTopic := match(line, own, line.Keys) && !match(line, string(noTopic), line.Keys)
		chosen := byTopic || byKeys(line.Topic)
		if !chosen && line.Topic == "" {
			// A line that does not name its topic must not slip through `topic != "Orders"`.
			chosen = byKeys(own) && p.allTopics(byKeys)
		}
		if chosen {
			p.journal.Pieces[p.hashLine(line)] = true
		}
	}
}

func (p *Plan) allTopics(ok func(string) bool) bool {
	for topic := range p.topics {
		if !ok(topic) {
			return false
		}
	}
	return true
}

// hashLine is equal for all lines about one message.
func (p *Plan) hashLine(line *traceLine) uint64 {
	return p.hash([]byte(line.MessageID), []byte(line.Keys))
}

// isChosenKey reports whether a key in a line belongs to a chosen message.
func (p *Plan) isChosenKey(line *traceLine, key []byte) bool {
	if len(p.journal.Pieces) > 0 && p.journal.Pieces[p.hashLine(line)] {
		return true
	}
	ofBatch := strings.Contains(line.MessageID, ",")
	for id := range strings.SplitSeq(line.MessageID+","+line.OffsetID, ",") {
		for _, m := range p.chosen.byHandle[xxhash.Sum64String(id)] {
			keyOfMember := ofBatch && slices.Contains(m.Keys, p.hash(key))
			if keyOfMember || slices.Equal(m.Keys, p.hashKeys([]byte(line.Keys))) {
				return true
			}
		}
	}
	return false
}

// splitKeys returns the keys of the chosen messages, and those of the others. They alias the body.
func (p *Plan) splitKeys(t *traces) (chosen, others [][]byte) {
	for i := range t.lines {
		for key := range words(t.lines[i].keys) {
			if p.isChosenKey(&t.lines[i], key) && !isBlank(key) {
				chosen = append(chosen, key)
			} else {
				others = append(others, key)
			}
		}
	}
	return chosen, others
}
