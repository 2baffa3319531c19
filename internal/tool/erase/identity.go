package erase

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
)

// identity recognizes the copies of a message without holding its text. Each uint64 is a hash; those of text that gets
// erased are salted.
type identity struct {
	Body       uint64   `json:"body"`
	BodyCRC    uint64   `json:"crc"`
	Tag        uint64   `json:"tag"`
	Keys       []uint64 `json:"keys,omitempty"`
	Properties []uint64 `json:"properties,omitempty"` // of the user
	Flag       int32    `json:"flag,omitempty"`

	ids
	OffsetID uint64 `json:"offsetId"`
	Born     int64  `json:"born"`
	BornHost uint64 `json:"host"`
	Stored   int64  `json:"stored"`

	Topic       uint64 `json:"topic"`
	Queue       int32  `json:"queue,omitempty"`
	QueueOffset int64  `json:"queueOffset"`
	Home        uint64 `json:"home"`                // the topic that the producer named; 0 if unknown
	HomeQueue   int32  `json:"homeQueue,omitempty"` // -1 if unknown

	Retry    bool `json:"retry,omitempty"`
	Waited   bool `json:"waited,omitempty"`   // it is or was delayed, timed or in a transaction
	Rollback bool `json:"rollback,omitempty"` // 3.1 drops the body
	Damaged  bool `json:"damaged,omitempty"`
	// Found marks a retry that was found as a copy. It leads only to further retries, not back to a twin in its batch.
	Found bool `json:"found,omitempty"`
}

// ids link a message to its copies. Zero means none.
type ids struct {
	Own    uint64 `json:"id,omitempty"`
	Batch  uint64 `json:"batch,omitempty"`  // the id of its batch, which a retry of 5.x keeps instead of Own
	Place  uint64 `json:"place,omitempty"`  // its physical offset plus one
	Origin uint64 `json:"origin,omitempty"` // Place or Own of the message that it retries
}

// idsOf returns the ids of the message m in the record r.
func idsOf(r, m *record) ids {
	x := ids{Place: uint64(r.PhysicalOffset) + 1}
	x.read(m.Properties)
	if m != r {
		x.read(r.Properties)
	}
	return x
}

func (x *ids) read(properties []byte) {
	for name, value := range pairs(properties) {
		switch string(name) {
		case message.PropertyUniqueKey:
			id := xxhash.Sum64(value)
			if x.Own == 0 {
				x.Own = id
			} else if id != x.Own {
				x.Batch = id
			}
		case property.OriginMessageID:
			x.Origin = xxhash.Sum64(value)
			// An offset id ends with the physical offset. The same digits of a unique id hold a time, which is far larger.
			if at, err := strconv.ParseUint(string(value[max(0, len(value)-16):]), 16, 52); err == nil {
				x.Origin = at + 1
			}
		}
	}
}

// linked reports whether an id leads from x to y.
func (x ids) linked(y ids) bool {
	byOwnID := x.Own != 0 && (x.Own == y.Own || x.Own == y.Batch)
	byOrigin := x.Origin != 0 && slices.Contains([]uint64{y.Place, y.Own, y.Origin}, x.Origin)
	return byOwnID || byOrigin
}

// handles returns the numbers of which a message shares at least one with each of its copies.
func (x ids) handles(born int64) [5]uint64 {
	return [...]uint64{x.Own, x.Batch, x.Place, x.Origin, ^uint64(born)}
}

// sameMessage reports whether a and b are one record, or copies of one message. Equal ids are not enough, because the
// messages of a batch share theirs. Equal content is not enough either.
func sameMessage(a, b *identity) bool {
	damagedWithSameCRC := (a.Damaged || b.Damaged) && a.BodyCRC == b.BodyCRC
	if damagedWithSameCRC {
		sameTimes := a.Born == b.Born && a.Stored == b.Stored
		if sameTimes && a.Queue == b.Queue && a.QueueOffset == b.QueueOffset {
			return a.Place == b.Place || a.Topic == b.Topic
		}
	}
	oneLacksBody := a.Rollback != b.Rollback
	sameBody := a.Body == b.Body || oneLacksBody || damagedWithSameCRC
	if !sameBody || a.Flag != b.Flag || a.Tag != b.Tag || !slices.Equal(a.Keys, b.Keys) {
		return false
	}
	sameProperties := slices.Equal(a.Properties, b.Properties)
	samePlace := a.Topic == b.Topic && a.Queue == b.Queue && a.QueueOffset == b.QueueOffset
	bothFirst := !a.Retry && !b.Retry && !a.Waited && !b.Waited
	if a.linked(b.ids) || b.linked(a.ids) {
		if bothFirst && !samePlace && a.Stored == b.Stored { // two messages of a batch
			return false
		}
		if sameProperties {
			return true
		}
		sentAgain := a.Born != b.Born // the client may then add properties
		return sentAgain && (containsAll(a.Properties, b.Properties) || containsAll(b.Properties, a.Properties))
	}
	switch {
	case a.Own != 0 && b.Own != 0, a.Born != b.Born, !sameProperties, a.Home != b.Home && a.Home != 0 && b.Home != 0:
		return false
	case a.Retry || b.Retry:
		return true
	case bothFirst:
		return samePlace
	}
	return a.Waited == b.Waited && a.BornHost == b.BornHost && a.HomeQueue == b.HomeQueue
}

func containsAll(all, some []uint64) bool {
	return !slices.ContainsFunc(some, func(h uint64) bool { return !slices.Contains(all, h) })
}

// hash returns the salted hash of texts.
func (p *Plan) hash(texts ...[]byte) uint64 {
	h := sha256.New()
	h.Write(p.journal.Salt)
	for _, text := range texts {
		h.Write(text)
		h.Write([]byte{1})
	}
	return binary.BigEndian.Uint64(h.Sum(nil))
}

func (p *Plan) hashKeys(keys []byte) (hashes []uint64) {
	for word := range words(keys) {
		hashes = append(hashes, p.hash(word))
	}
	return hashes
}

// identify describes the message m of a piece.
func (p *Plan) identify(in *piece, m *record) *identity {
	r := &in.rec
	id := &identity{
		Body: p.hash(read.SentBody(m)), BodyCRC: p.hash(binary.BigEndian.AppendUint32(nil, m.BodyCRC)), Flag: m.Flag,
		Tag: xxhash.Sum64(message.Lookup(m.Properties, message.PropertyTags)), Keys: p.hashKeys(keysOf(m)),
		ids: idsOf(r, m), OffsetID: xxhash.Sum64String(r.ID()),
		Born: r.BornTimestamp, BornHost: xxhash.Sum64String(r.BornHost.String()), Stored: r.StoreTimestamp,
		Topic: xxhash.Sum64(r.Topic), Queue: r.QueueID, QueueOffset: m.QueueOffset, Retry: isRetry(r), Damaged: in.condition == damaged,
		Waited:   r.SysFlag.Transaction() != 0 || message.Lookup(r.Properties, message.PropertyRealTopic) != nil || hasTimer(r),
		Rollback: r.SysFlag.Transaction() == message.FlagRollback && len(r.Body) == 0,
	}
	var home []byte
	if home, id.HomeQueue = p.homeOf(r); len(home) > 0 {
		id.Home = xxhash.Sum64(home)
	}
	for name, value := range pairs(m.Properties) {
		if len(name) > 0 && len(value) > 0 && !isSystem(name) { // a broker's copy lacks malformed properties
			id.Properties = append(id.Properties, p.hash(name, value))
		}
	}
	slices.Sort(id.Properties)
	id.Properties = slices.Compact(id.Properties)
	return id
}

func hasTimer(r *record) bool { return message.Lookup(r.Properties, "TIMER_OUT_MS") != nil }

// selection is a set of messages.
type selection struct {
	all      []*identity
	byHandle map[uint64][]*identity
}

func (s *selection) add(id *identity) {
	if s.byHandle == nil {
		s.byHandle = map[uint64][]*identity{}
	}
	s.all = append(s.all, id)
	handles := id.handles(id.Born)
	for _, h := range append(handles[:], id.OffsetID) {
		if h != 0 {
			s.byHandle[h] = append(s.byHandle[h], id)
		}
	}
}

// mayHave is a quick test before find.
func (s *selection) mayHave(r, m *record) bool {
	for _, h := range idsOf(r, m).handles(r.BornTimestamp) {
		if s.byHandle[h] != nil {
			return true
		}
	}
	return false
}

// find calls f with the members of which id is a copy, until f returns true. It reports whether that happened.
func (s *selection) find(id *identity, f func(*identity) bool) bool {
	for _, h := range id.handles(id.Born) {
		for _, member := range s.byHandle[h] {
			mayLead := !member.Found || id.Retry // see identity.Found
			if mayLead && sameMessage(member, id) && f(member) {
				return true
			}
		}
	}
	return false
}

func (s *selection) has(id *identity) bool { return s.find(id, func(*identity) bool { return true }) }

// isChosen reports whether the message m of a piece is to be erased.
func (p *Plan) isChosen(in *piece, m *record) bool {
	return p.chosen.mayHave(&in.rec, m) && p.chosen.has(p.identify(in, m))
}
