package jobs

import (
	"bytes"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// maxShared limits the bytes of the records whose messages share an allocation. One kept job keeps all of it.
const maxShared = 16 << 10

// bulk is the memory for reading several records at once, which lets the log prefetch them.
type bulk struct {
	places  []commitlog.Place
	records []commitlog.Record
	views   []mappedfile.View
	bodies  [][]byte
}

var bulks = sync.Pool{New: func() any { return new(bulk) }}

// readBulk reads the first of some reserved messages, and returns how many. It stops before anything unusual, which
// readUnit then handles.
func (g *Group) readBulk(list []Delivery) (n int) {
	b := bulks.Get().(*bulk)
	defer bulks.Put(b)
	b.places = b.places[:0]
	for i, size := 0, 0; i < len(list) && list[i].unread != nil && size < maxShared; i++ {
		u := &list[i].unit
		size += int(u.Size)
		if i == 0 || size <= maxShared {
			b.places = append(b.places, commitlog.Place{Offset: u.PhysicalOffset, Size: u.Size})
		}
	}
	rd := g.Store.Reader()
	for i, p := range b.places {
		d := &list[i]
		firstOfQueue := i == 0 || d.unread != list[i-1].unread
		if firstOfQueue && rd.Cold(p) {
			rd.ReadAhead(d.unread, d.offset, p.Offset, nil)
		}
	}
	b.records, b.views = rd.ReadMany(b.places, commitlog.TrustNothing, b.records[:0], b.views[:0])
	err := mappedfile.Guard("commitlog", func() error {
		for ; n < len(b.records); n++ {
			if d, r := &list[n], &b.records[n]; rd.CheckUnit(d.unread, d.offset, &d.unit, r) != nil || rd.Doubts(d.unread, d.offset, r) {
				break
			}
		}
		b.copyTo(list[:n], g.Topic)
		for i := range n {
			if m := &list[i].Message; !reader.IsWholeCopy(&b.records[i], m.Body, m.Properties) {
				n = i
				break
			}
		}
		return nil
	})
	for _, v := range b.views {
		v.Release()
	}
	clear(b.views) // the pool outlives the mappings
	clear(b.records)
	clear(b.bodies)
	if err != nil {
		return 0
	}
	return n
}

func (b *bulk) copyTo(list []Delivery, topic string) {
	var properties strings.Builder
	size := 0
	b.bodies = b.bodies[:0]
	for i := range list {
		b.bodies = append(b.bodies, b.records[i].Body)
		size += len(b.records[i].Properties)
	}
	properties.Grow(size)
	bodies := bytes.Join(b.bodies, nil) // unlike make, it does not clear the memory first
	for i := range list {
		r, from := &b.records[i], properties.Len()
		properties.Write(r.Properties)
		m := list[i].setHeader(r, topic, list[i].queueID)
		m.Body, bodies = bodies[:len(r.Body):len(r.Body)], bodies[len(r.Body):]
		m.Properties = message.Properties(properties.String()[from:])
	}
}

// setHeader sets all fields of a message except its body and its properties, and returns it.
func (s *Stored) setHeader(r *commitlog.Record, topic string, queueID int32) *message.Message {
	m := &s.Message
	m.Topic, m.QueueID, m.Flag, m.SysFlag, m.ReconsumeTimes = topic, queueID, r.Flag, r.SysFlag, r.ReconsumeTimes
	m.BornTimestamp, m.BornHost, m.StoreHost, m.PreparedTransactionOffset = r.BornTimestamp, r.BornHost, r.StoreHost, r.PreparedTransactionOffset
	s.StoreTimestamp = r.StoreTimestamp
	return m
}
