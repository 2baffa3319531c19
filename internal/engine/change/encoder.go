package change

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"unsafe"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Encoder turns messages into the records of one store. Only Compacted and NewQueues may change after the first use.
type Encoder struct {
	Dialect    *dialect.Dialect
	Host       message.Host // for messages without a store host
	Queues     *consumequeue.Table
	Compacted  Compacted
	MaxRun     int64 // the most bytes that a run may have
	MaxBatch   int64 // the most bytes that the records of a batch may have
	RecordCRC  bool  // every record ends with the CRC property
	NoSeal     bool  // no record gets a seal
	StateTable bool  // the store keeps its transactions in a state table

	// Reroute decides for ArrivalQueue, and must not keep the topic. It may be nil.
	Reroute func(topic string, id int32) int32
}

// Queue returns a consume queue, creating it if needed.
func (e *Encoder) Queue(topic string, id int32) (*consumequeue.Queue, error) {
	if q := e.Queues.Lookup(topic, id); q != nil {
		return q, nil
	}
	if err := consumequeue.CheckName(topic, id); err != nil {
		return nil, err
	}
	if err := e.ClaimFolder(topic); err != nil {
		return nil, err
	}
	if e.Compacted.Has(topic) && e.Compacted.BeforeQueue != nil {
		e.Compacted.BeforeQueue(topic, id)
	}
	return e.Queues.Ensure(topic, id)
}

// ArrivalQueue returns the id of the queue in which a timed, delayed or committed message arrives.
func (e *Encoder) ArrivalQueue(topic string, id int32) int32 {
	if e.Reroute == nil {
		return id
	}
	return e.Reroute(topic, id)
}

// StoreHost returns the store host of the message's record.
func (e *Encoder) StoreHost(m *message.Message) *message.Host {
	if m.StoreHost.IsZero() {
		return &e.Host
	}
	return &m.StoreHost
}

// WithProperties returns p with the given pairs set. It terminates the list as the dialect's broker does.
func (e *Encoder) WithProperties(p message.Properties, namesAndValues ...string) (message.Properties, error) {
	for i := 0; i < len(namesAndValues); i += 2 {
		var err error
		if p, err = p.Set(namesAndValues[i], namesAndValues[i+1]); err != nil {
			return "", err
		}
	}
	if !e.Dialect.EndsProperties {
		p = message.Properties(strings.TrimSuffix(string(p), "\x02"))
	}
	return p, nil
}

// WithoutTransaction returns m without its transaction flags. A message sent back for a retry still has them. They would keep it
// out of its queue, or open or close the wrong transaction in a state table.
func (e *Encoder) WithoutTransaction(m *message.Message) *message.Message {
	kind := m.SysFlag.Transaction()
	harmlessCommit := kind == message.FlagCommit && !e.StateTable
	if kind == 0 || harmlessCommit {
		return m
	}
	o := *m
	o.SysFlag, o.PreparedTransactionOffset = m.SysFlag.WithTransaction(0), 0
	return &o
}

// Check refuses a message that the store can never hold in its queue.
func (e *Encoder) Check(m *message.Message) error {
	if err := e.CheckHeader(m); err != nil || e.Compacted.rules.Load() == nil {
		return err
	}
	return e.Compacted.Check(m, 0)
}

// CheckHeader is the part of Check that needs neither the body nor the properties.
func (e *Encoder) CheckHeader(m *message.Message) error {
	if !message.ValidTopic(m.Topic) {
		return &commitlog.LimitError{What: "topic", Text: fmt.Sprintf("%.300q: %s", m.Topic, names.Want)}
	}
	switch forbidden := reserved.Program.Forbidden(m.SysFlag); {
	case !reserved.Program.May(reserved.Topic, m.Topic):
		return &commitlog.LimitError{What: "topic", Text: m.Topic + " belongs to the store's batches, timers, jobs or values; leave its records out when you copy messages"}
	case m.QueueID < 0:
		return &commitlog.LimitError{What: "queue id", Text: fmt.Sprintf("%d is negative", m.QueueID)}
	case forbidden.Has(message.FlagInnerBatch):
		return &commitlog.LimitError{What: "inner batch", Text: "writing to batch queues is not supported"}
	case forbidden != 0:
		return &commitlog.LimitError{What: "transaction", Text: "use EndTransaction to roll back"}
	}
	return nil
}

// CheckDeliverable refuses a message that could wait in a topic of the store, but not be stored in its own topic later.
// Its record may grow by some bytes meanwhile.
func (e *Encoder) CheckDeliverable(m *message.Message, growth int) error {
	if err := cmp.Or(e.CheckRoomForCRC(m), e.Compacted.Check(m, growth)); err != nil {
		return err
	}
	return e.checkRecord(m, e.maxCopy()-int64(growth+letterGrowth))
}

// letterGrowth is how many bytes a record needs to become a dead letter: for the longest name of that topic, for the property
// that names its own, and for the longest header, which CheckRoomForCRC assumes.
const letterGrowth = len(names.DeadLetterPrefix) + names.MaxGroup + len("\x02"+message.PropertyRetryTopic+"\x01\x02") + headerGrowth

// maxCopy returns the most bytes that the copy of a job may have. Its batch needs room for other records.
func (e *Encoder) maxCopy() int64 { return min(e.MaxRun, e.MaxBatch-2<<20) }

// CheckRoomForLetter refuses a message that could not become a dead letter.
func (e *Encoder) CheckRoomForLetter(m *message.Message) error { return e.CheckCopy(m, letterGrowth) }

// CheckCopy refuses a message if its record, with some more bytes, is too large for the copy of a job.
func (e *Encoder) CheckCopy(m *message.Message, growth int) error {
	limit := e.maxCopy() - int64(growth)
	if int64(maxOverhead+len(m.Topic)+len(m.Body)+len(m.Properties)) <= limit {
		return nil
	}
	return e.checkRecord(m, limit)
}

// checkRecord refuses a message that cannot be encoded in a number of bytes.
func (e *Encoder) checkRecord(m *message.Message, limit int64) error {
	c := e.NewChange()
	defer c.Release()
	c.isUnsealed = true // a seal never decides whether a message fits
	head := *m
	head.Body = nil
	if err := c.Encode(&head); err != nil {
		return err
	}
	if size := int64(len(c.Records) + len(m.Body)); size > limit {
		return &commitlog.LimitError{What: "record", Size: size, Limit: limit}
	}
	return nil
}

// needsChecksum reports whether a record with these properties must have a checksum of all its bytes. Zero bytes need one in every
// store, because recovery could not tell them from a sector that a power cut has lost.
func (e *Encoder) needsChecksum(p message.Properties) bool {
	return e.RecordCRC || HasZeros(p)
}

// getsCRC reports whether a record with these properties gets the CRC property, instead of a seal or nothing.
func (e *Encoder) getsCRC(p message.Properties) bool {
	return e.RecordCRC || e.NoSeal && HasZeros(p)
}

// HasZeros reports whether properties contain a zero byte.
func HasZeros(p message.Properties) bool { return strings.IndexByte(string(p), 0) >= 0 }

// endsWithCRC reports whether p ends like the properties of a record with the CRC property.
func endsWithCRC(p message.Properties) bool {
	at := len(p) - commitlog.PropertyCRCSize
	return at >= 0 && strings.HasPrefix(string(p[at:]), message.PropertyCRC32)
}

// EncodesPlainly reports whether a record is sure to hold exactly these properties.
func (e *Encoder) EncodesPlainly(p message.Properties) bool {
	if e.RecordCRC || endsWithCRC(p) {
		return false
	}
	return surelyPlain(p) || !HasZeros(p) && !p.Mentions(claimsPrefix)
}

// surelyPlain reports whether p has neither a zero byte nor the M of claimsPrefix. It tests eight bytes at a time. For a short
// list, that is much cheaper than two searches.
func surelyPlain(p message.Properties) bool {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	if len(p) < 8 {
		return p == ""
	}
	found := uint64(0) // gets the top bit of a byte if any byte is 0 or M
	for i := 0; i < len(p); i += 8 {
		at := min(i, len(p)-8)
		word := binary.LittleEndian.Uint64([]byte(p[at : at+8]))
		withoutM := word ^ ones*'M'
		found |= (word-ones)&^word | (withoutM-ones)&^withoutM
	}
	return found&tops == 0
}

// headerGrowth is what IPv6 and a long topic add to a record.
const headerGrowth = 2*12 + 1

// maxOverhead is the most that a record needs besides topic, body and properties. It includes a separator and a checksum.
const maxOverhead = commitlog.MinRecordSize + headerGrowth + 1 + commitlog.PropertyCRCSize

// LeastSize returns a lower bound for the bytes of a message's record, so that a limit can be checked before the encoding.
func LeastSize(m *message.Message) int64 {
	properties := len(m.Properties)
	if endsWithCRC(m.Properties) {
		properties = max(0, properties-commitlog.PropertyCRCSize-1)
	}
	return int64(commitlog.MinRecordSize + len(m.Topic) + len(m.Body) + properties)
}

// CheckRoomForCRC refuses a message that needs a checksum and leaves no room for it.
func (e *Encoder) CheckRoomForCRC(m *message.Message) error {
	const maxProperties = math.MaxInt16 - commitlog.PropertyCRCSize
	size := int64(maxOverhead + len(m.Topic) + len(m.Body))
	hasRoom := len(m.Properties) < maxProperties && size+int64(len(m.Properties)) <= e.MaxRun
	if hasRoom || !e.needsChecksum(m.Properties) {
		return nil
	}
	switch n := len(strings.TrimSuffix(string(m.Properties.Delete(message.PropertyCRC32)), "\x02")); {
	case n+1 > maxProperties:
		return &commitlog.LimitError{What: "properties that need a checksum", Size: int64(n + 1), Limit: int64(maxProperties)}
	case size+int64(n) > e.MaxRun:
		return &commitlog.LimitError{What: "record", Size: size + int64(n), Limit: e.MaxRun}
	}
	return nil
}

// encode appends the message's record to b.
func (c *Change) encode(b []byte, m *message.Message) ([]byte, error) {
	e, from := c.encoder, len(b)
	if e.EncodesPlainly(m.Properties) {
		b, err := commitlog.AppendMessageAt(b, m, e.Dialect, e.StoreHost(m))
		if err != nil {
			return b, err
		}
		return c.reserveSeal(b, from, m.Properties), nil
	}
	plain := *m
	plain.Properties = m.Properties.Delete(message.PropertyCRC32) // the old CRC covers another record
	hadCRC := len(plain.Properties) < len(m.Properties)
	b, err := commitlog.AppendMessageAt(b, &plain, e.Dialect, e.StoreHost(m))
	if err != nil {
		return b, err
	}
	if plain.Properties.Mentions(claimsPrefix) {
		b = c.reserveClaims(b, from, m.Topic)
	}
	if !e.getsCRC(plain.Properties) {
		return c.reserveSeal(b, from, plain.Properties), nil
	}
	return e.reserveCRC(b, from, hadCRC)
}

// encodeCopy appends a modified copy of a stored record to b.
func (c *Change) encodeCopy(b []byte, r *commitlog.Record) ([]byte, error) {
	e, from := c.encoder, len(b)
	if r.Seal == commitlog.SealBroken { // its copy would get a sound one
		return b, commitlog.ErrSeal
	}
	bare := *r
	bare.Seal = commitlog.Unsealed
	b = bare.AppendTo(b)
	_, _, hadCRC := commitlog.PropertyCRC(b[from:])
	if bytes.Contains(r.Properties, []byte(claimsPrefix)) {
		b = c.reserveClaims(b, from, string(r.Topic))
	}
	properties := message.Properties(unsafe.String(unsafe.SliceData(r.Properties), len(r.Properties)))
	if !hadCRC && !e.getsCRC(properties) {
		return c.reserveSeal(b, from, properties), nil
	}
	return e.reserveCRC(b, from, hadCRC)
}

// reserveCRC adds the CRC property to the record at b[from:]. The copy of a record that had none is stored without one
// if it does not fit, because the store has accepted that message before.
func (e *Encoder) reserveCRC(b []byte, from int, hadCRC bool) ([]byte, error) {
	if !hadCRC && int64(len(b)-from+1+commitlog.PropertyCRCSize) > e.MaxRun {
		return b, nil
	}
	with, err := commitlog.ReservePropertyCRC(b, from)
	if err != nil && !hadCRC {
		return b, nil
	}
	return with, err
}
