package erase

import (
	"bytes"
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// choose selects the messages that match.
//
// A waiting message or a retry also matches under its real topic. That counts only if the store lacks the record of the
// real topic, whose times and offsets may differ.
func (p *Plan) choose(ctx context.Context) error {
	var doubtful selection
	err := p.walk(ctx, func(f *file, in *piece) {
		if in.condition == scrap && f.raw {
			p.hasScraps = true
		}
		if in.condition == scrap || isBookkeeping(&in.rec) || p.opts.Match == nil {
			return
		}
		if t := parseTrace(in); t != nil {
			p.chooseTraces(in, t)
			return
		}
		eachMessage(&in.rec, func(m *record) {
			if stored, atHome := p.judge(f, in, m); stored {
				p.chosen.add(p.identify(in, m))
			} else if atHome {
				doubtful.add(p.identify(in, m))
			}
		})
	})
	open := slices.DeleteFunc(slices.Clone(doubtful.all), p.chosen.has)
	if err != nil || len(open) == 0 {
		return err
	}
	refuted := map[*identity]bool{}
	err = p.walk(ctx, func(_ *file, in *piece) {
		if in.condition != sound || isHeld(&in.rec) || isRetry(&in.rec) {
			return
		}
		eachMessage(&in.rec, func(m *record) {
			if doubtful.mayHave(&in.rec, m) {
				doubtful.find(p.identify(in, m), func(id *identity) bool { refuted[id] = true; return false })
			}
		})
	})
	for _, id := range open {
		if !refuted[id] {
			p.chosen.add(id)
		}
	}
	return err
}

// matches reports whether the message m of a piece matches as it is stored, and as it would be in its real topic.
func (p *Plan) matches(f *file, in *piece, m *record) (stored, atHome bool) {
	u := unknown{physicalOffset: !f.isLive(in)}
	if u.physicalOffset {
		stored = p.matchDespite(u, m)
	} else if isErased(m) || len(m.Body) == 0 { // nobody expects fields there
		stored = p.opts.Probe(m)
	} else {
		stored = p.opts.Match(m)
	}
	if inBatch := m != &in.rec; inBatch && !stored {
		stored = p.matchesAsBatch(u, &in.rec, m)
	}
	home, queue := p.homeOf(&in.rec)
	if home == nil || bytes.Equal(home, m.Topic) {
		return stored, false
	}
	view := *m
	view.Topic, view.QueueID = home, queue
	atHome = p.matchDespite(unknown{u.physicalOffset, queue < 0, true}, &view)
	if stored && !atHome { // `topic != "Orders"` must not reach Orders through its delayed messages
		view.QueueID = m.QueueID
		if !p.matchDespite(u, &view) {
			view.Topic = noTopic
			stored = !p.matchDespite(u, &view)
		}
	}
	return stored, atHome
}

// matchesAsBatch reports whether m matches under the id of its batch. If a message inside has that id too, only that one is meant.
func (p *Plan) matchesAsBatch(u unknown, batch, m *record) bool {
	id := message.Lookup(batch.Properties, message.PropertyUniqueKey)
	if !p.opts.IDs[string(id)] || bytes.Contains(read.SentBody(batch), id) {
		return false
	}
	view := *m
	view.Properties = batch.Properties
	return p.matchDespite(u, &view)
}

var noTopic = []byte("?")

// unknown lists the fields of a record that say nothing about its message.
type unknown struct{ physicalOffset, queue, queueOffset bool }

// matchDespite reports whether m matches with both extreme values in its unknown fields.
func (p *Plan) matchDespite(u unknown, m *record) bool {
	for _, extreme := range [...]int64{-1, math.MaxInt64} {
		p.probe = *m
		if u.physicalOffset {
			p.probe.PhysicalOffset = extreme
		}
		if u.queue {
			p.probe.QueueID = int32(extreme >> 32)
		}
		if u.queueOffset {
			p.probe.QueueOffset = extreme
		}
		if ok := p.opts.Probe(&p.probe); !ok || u == (unknown{}) {
			return ok
		}
	}
	return true
}

// homeOf returns the topic and the queue that the producer named. They are nil and -1 if the record does not tell.
func (p *Plan) homeOf(r *record) (topic []byte, queue int32) {
	switch {
	case isRetry(r):
		if topic = message.Lookup(r.Properties, message.PropertyRetryTopic); topic == nil {
			return p.poppedTopic(destination(r)), -1
		}
		if bytes.HasPrefix(topic, []byte(names.RetryPrefix)) {
			return p.poppedTopic(topic), -1
		}
		return topic, -1
	case isHeld(r):
		n, err := strconv.ParseInt(string(message.Lookup(r.Properties, message.PropertyRealQueueID)), 10, 32)
		if err != nil {
			n = -1
		}
		return destination(r), int32(n)
	}
	return r.Topic, r.QueueID
}

// poppedTopic returns TOPIC from %RETRY%GROUP+TOPIC or %RETRY%GROUP_TOPIC, or nil if that is unclear.
func (p *Plan) poppedTopic(retry []byte) (topic []byte) {
	if _, after, ok := bytes.Cut(retry, []byte("+")); ok {
		return after
	}
	for i, c := range retry {
		if c == '_' && p.topics[string(retry[i+1:])] {
			if topic != nil {
				return nil
			}
			topic = retry[i+1:]
		}
	}
	return topic
}
