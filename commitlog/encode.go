package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strings"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// ErrMessageIllegal matches every [LimitError]. No part of the message was stored.
var ErrMessageIllegal = errors.New("message illegal")

// LimitError reports the part of a message that exceeds a limit of the format or the store.
type LimitError struct {
	What        string // "topic", "properties", "body", "record", "queue id", …
	Size, Limit int64  // bytes
	Text        string // the reason, if the sizes alone do not explain it
}

func (e *LimitError) Error() string {
	if e.Text != "" {
		return fmt.Sprintf("message illegal: %s: %s", e.What, e.Text)
	}
	return fmt.Sprintf("message illegal: %s: %d bytes, the limit is %d", e.What, e.Size, e.Limit)
}

// Is makes a LimitError match ErrMessageIllegal.
func (e *LimitError) Is(target error) bool { return target == ErrMessageIllegal }

// recordAllowance is the extra size allowed for a record when the dialect limits only the body.
const recordAllowance = 64 << 10

// AppendMessage appends a message's record to b. It sets the IPv6 bits of the system flag from the hosts. [Log.Append]
// fills in the queue offset, physical offset and store time.
//
// The dialect's limits apply; a non-zero maxMessageSize (bytes) replaces its default size limit. On error, b is returned
// unchanged and the error matches [ErrMessageIllegal].
func AppendMessage(b []byte, m *message.Message, d *dialect.Dialect, maxMessageSize int32) ([]byte, error) {
	r := draft{m: m, born: &m.BornHost, store: &m.StoreHost, bornTime: m.BornTimestamp}
	if err := r.complete(d, maxMessageSize); err != nil {
		return b, err
	}
	return r.appendTo(b), nil
}

// AppendMessageAt is [AppendMessage] for a message that the store at host has accepted. The record gets that store host. A
// message without a born host or born time gets host or its store time. Only the format limits the size.
func AppendMessageAt(b []byte, m *message.Message, d *dialect.Dialect, host *message.Host) ([]byte, error) {
	r := acceptedAt(m, host)
	if err := r.complete(d, math.MaxInt32); err != nil {
		return b, err
	}
	return r.appendTo(b), nil
}

// acceptedAt begins the draft of a message that the store at host has accepted.
func acceptedAt(m *message.Message, host *message.Host) draft {
	born := &m.BornHost
	if born.IsZero() {
		born = host
	}
	return draft{m: m, born: born, store: host, bornTime: cmp.Or(m.BornTimestamp, bornWhenStored)}
}

// complete checks the limits and sets the fields that follow from the message and its hosts.
func (d *draft) complete(dl *dialect.Dialect, maxMessageSize int32) error {
	m, hosts := d.m, hostFlags(d.born, d.store)
	d.magic, d.size = layoutOf(m, dl, hosts)
	if err := checkFormat(m, dl, hosts); err != nil {
		return err
	}
	if err := checkSize(m, d.size, dl, maxMessageSize); err != nil {
		return err
	}
	d.crc = message.CRC(m.Body)
	d.sysFlag = m.SysFlag&^(message.FlagBornHostIPv6|message.FlagStoreHostIPv6) | hosts
	return nil
}

// CheckSize returns the error that [AppendMessage] would return for a message larger than maxMessageSize.
func CheckSize(m *message.Message, d *dialect.Dialect, maxMessageSize int32) error {
	_, size := layoutOf(m, d, hostFlags(&m.BornHost, &m.StoreHost))
	return checkSize(m, size, d, maxMessageSize)
}

// layoutOf returns the magic of the message's record, and its size in bytes. hosts comes from hostFlags.
func layoutOf(m *message.Message, d *dialect.Dialect, hosts message.SysFlag) (magic uint32, size int) {
	size = fixedSize + ipv6Extra*bits.OnesCount32(uint32(hosts)) + len(m.Body) + len(m.Topic) + len(m.Properties)
	if len(m.Topic) > math.MaxInt8 && d.WritesV2 {
		return MagicV2, size + 1
	}
	return MagicV1, size
}

// hostFlags returns the IPv6 bits of the system flag.
func hostFlags(born, store *message.Host) (flags message.SysFlag) {
	if born.Addr.Is6() {
		flags |= message.FlagBornHostIPv6
	}
	if store.Addr.Is6() {
		flags |= message.FlagStoreHostIPv6
	}
	return flags
}

func topicTooLong(topic string, limit int) error {
	err := &LimitError{What: "topic", Size: int64(len(topic)), Limit: int64(limit)}
	if names.Original(topic) != topic {
		err.Text = names.TooLong(topic, limit)
	}
	return err
}

// checkFormat checks the limits of the record's format.
func checkFormat(m *message.Message, d *dialect.Dialect, hosts message.SysFlag) error {
	most := d.MaxTopicLength
	if len(m.Topic) > len(names.RetryPrefix) && strings.HasPrefix(m.Topic, names.RetryPrefix) {
		most = d.MaxRetryTopicLength
	}
	switch {
	case m.Topic == "":
		return &LimitError{What: "topic", Text: "it is empty"}
	case len(m.Topic) > most:
		return topicTooLong(m.Topic, most)
	case len(m.Properties) > math.MaxInt16:
		return &LimitError{What: "properties", Size: int64(len(m.Properties)), Limit: math.MaxInt16}
	case m.QueueID < 0:
		return &LimitError{What: "queue id", Text: fmt.Sprintf("%d is negative", m.QueueID)}
	case !d.HasIPv6 && hosts != 0:
		return &LimitError{What: "host", Text: "dialect " + d.Name + " has no IPv6 addresses"}
	}
	return nil
}

// checkSize checks the configured message size limit.
func checkSize(m *message.Message, size int, d *dialect.Dialect, maxMessageSize int32) error {
	limit := int64(maxMessageSize)
	if limit == 0 {
		limit = int64(d.MaxMessageSize)
	}
	switch {
	case d.LimitsWholeRecord && int64(size) > limit:
		return &LimitError{What: "record", Size: int64(size), Limit: limit}
	case !d.LimitsWholeRecord && int64(len(m.Body)) > limit:
		return &LimitError{What: "body", Size: int64(len(m.Body)), Limit: limit}
	case int64(size) > min(limit+recordAllowance, math.MaxInt32): // the size field has 32 bits
		return &LimitError{What: "record", Size: int64(size), Limit: min(limit+recordAllowance, math.MaxInt32)}
	}
	return nil
}
