package producer

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/message"
)

// maxTopic is the longest topic that every RocketMQ version accepts, in bytes.
const maxTopic = 127

// maxProperties is the size limit of a record's properties, in bytes.
const maxProperties = 32_767

// checkTopic rejects topics that clients may not send to. The name includes the namespace.
func (p *Producer) checkTopic(topic string) error {
	switch {
	case strings.TrimSpace(topic) == "":
		return fmt.Errorf("%w: the topic is blank", ErrInvalidMessage)
	case len(topic) > maxTopic:
		return fmt.Errorf("%w: topic %s", ErrInvalidMessage, names.TooLong(topic, maxTopic))
	case !message.ValidTopic(topic):
		return fmt.Errorf("%w: topic %q may contain only letters, digits and %% | - _; message.EscapeName makes any name valid", ErrInvalidMessage, topic)
	case topic == p.opts.DefaultTopic:
		return fmt.Errorf("%w: topic %s is the template for new topics and accepts no messages", ErrInvalidMessage, topic)
	case names.BrokerOnly(topic):
		return fmt.Errorf("%w: topic %s is reserved for the broker", ErrInvalidMessage, topic)
	}
	return nil
}

func (p *Producer) checkBody(m *message.Message) error {
	body := m.Body
	if len(body) == 0 && m.Property(message.PropertyKeys) == "" {
		return fmt.Errorf("%w: the body is empty; only a message that deletes its key from a compacted topic may have none", ErrInvalidMessage)
	}
	if len(body) > p.opts.MaxMessageSize {
		return tooLarge("body of %d bytes, this producer sends at most %d (%v; the broker has a limit of its own)",
			len(body), p.opts.MaxMessageSize, remedy.Option("MaxMessageSize"))
	}
	if len(m.Properties) > 2*maxProperties { // encodeProperties omits a few, and has the exact limit
		return tooLarge("properties of %d bytes, a record has room for %d", len(m.Properties), maxProperties)
	}
	return nil
}

func tooLarge(format string, args ...any) error {
	return fmt.Errorf("%w: %w: %w", ErrInvalidMessage, ErrTooLarge, remedy.Errorf(format, args...))
}

// prepared is a message made ready for the wire.
type prepared struct {
	topic      string // with the namespace
	body       []byte
	sysFlag    message.SysFlag
	flag       int32
	properties string
	id         string // unique ids, joined by commas
	reconsumed string // header fields for a retry topic, otherwise ""
	maxTries   string
	batch      bool
	reply      bool
	priority   int32 // only of a batch; -1: none
	kind       int   // the Type of its trace record

	gathers bool   // it may travel in a batch with other sends
	inBatch string // its properties there; they end with a separator, because brokers append those of the batch
	checks  checks
	noWait  bool
}

// itemSize returns the size of the message in the body of a batch, in bytes.
func (r *prepared) itemSize() int { return batchbody.Overhead + len(r.body) + len(r.inBatch) }

// prepare validates and encodes a message. add holds name-value pairs that override the message's properties.
func (p *Producer) prepare(m *message.Message, sysFlag message.SysFlag, add ...string) (*prepared, error) {
	r := new(prepared)
	return r, p.prepareInto(r, m, sysFlag, add, time.Now())
}

// prepareInto is prepare into a zero r.
func (p *Producer) prepareInto(r *prepared, m *message.Message, sysFlag message.SysFlag, add []string, now time.Time) error {
	if m == nil {
		return fmt.Errorf("%w: no message", ErrInvalidMessage)
	}
	r.topic, r.flag, r.kind = p.client.Namespace().Wrap(m.Topic), m.Flag, typeOf(m, add)
	if err := p.checkTopic(r.topic); err != nil {
		return err
	}
	if err := p.checkBody(m); err != nil {
		return err
	}
	r.reply = m.Property(property.MessageType) == replyType
	err := p.encodeProperties(m, r, add, now)
	if err != nil {
		return err
	}
	r.body, r.sysFlag, err = p.compress(m.Body)
	r.sysFlag |= sysFlag
	r.gathers = r.gathers && r.gatherable()
	return err
}

// timed reports whether a message asks for a delivery time. A message that a timer has delivered keeps the properties, and
// also has TIMER_OUT_MS.
func timed(m *message.Message) bool {
	has := func(name string) bool { return m.Property(name) != "" }
	if !m.Properties.Mentions("TIMER_DE") || has("TIMER_OUT_MS") {
		return false
	}
	return has(message.PropertyTimerDeliverMillis) || has(message.PropertyTimerDelayMillis) || has(message.PropertyTimerDelaySeconds)
}

// delayed reports whether a message asks for a later delivery in any way.
func delayed(m *message.Message) bool {
	return m.Property(message.PropertyDelay) != "" || timed(m) || m.Property(property.StartDeliverTime) != ""
}

// typeOf returns a message's type for tracing.
func typeOf(m *message.Message, add []string) int {
	switch {
	case len(add) == 0 && delayed(m):
		return traces.Delay
	case slices.Contains(add, message.PropertyTransactionPrepared) || m.Property(message.PropertyTransactionPrepared) == "true":
		return traces.Half
	}
	return traces.Normal
}

// encodeProperties encodes the message's properties in order, followed by add, the unique id and a default WAIT. It omits
// properties that add overrides or that belong in the header.
func (p *Producer) encodeProperties(m *message.Message, r *prepared, add []string, now time.Time) error {
	b := make([]byte, 0, 256) // on the stack
	wait := false
	r.gathers, r.checks = true, checkRight|checkKeyless
	toRetry := strings.HasPrefix(r.topic, names.RetryPrefix)
	prepares := len(add) > 0
	for name, value := range m.Properties.All() {
		r.gathers = r.gathers && !needsOwnRequest(name, value)
		switch name {
		case message.PropertyKeys:
			r.checks |= checkKeyless
			if strings.ContainsFunc(value, func(c rune) bool { return c > ' ' && !unicode.IsSpace(c) }) {
				r.checks &^= checkKeyless
			}
		case message.PropertyOrderKey:
			r.checks |= checkSharded
		case message.PropertyUniqueKey:
			r.id = value // the last value wins
			continue
		case message.PropertyWait:
			wait, r.noWait = true, value == "false"
		case property.ReconsumeTime:
			if toRetry {
				r.reconsumed = value
				continue
			}
		case property.MaxReconsumeTimes:
			if toRetry {
				r.maxTries = value
				continue
			}
		case message.PropertyDelay:
			if prepares { // brokers do not support delayed transactions
				continue
			}
		}
		if prepares && slices.Contains(add, name) {
			continue
		}
		b = appendProperty(b, name, value)
	}
	for i := 0; i+1 < len(add); i += 2 {
		b = appendProperty(b, add[i], add[i+1])
	}
	b = appendProperty(b, message.PropertyUniqueKey, "")
	idAt := len(b)
	b = append(b, r.id...)
	if r.id == "" {
		b = p.client.AppendUniqueID(b, now)
	}
	idEnd := len(b)
	if !wait && !r.reply {
		b = appendProperty(b, message.PropertyWait, "true")
	}
	if len(b) > maxProperties {
		return tooLarge("properties of %d bytes, a record has room for %d", len(b), maxProperties)
	}
	text := string(append(b, 0x02))
	r.properties, r.inBatch, r.id = text[:len(b)], text[:idEnd+1], text[idAt:idEnd]
	return nil
}

// waitProperty returns the properties in the header of a batch.
func waitProperty(waits bool) string {
	if waits {
		return message.PropertyWait + "\x01true"
	}
	return message.PropertyWait + "\x01false"
}

// appendProperty appends a name-value pair. As in 4.9, pairs are separated by 0x02, with no trailing separator.
func appendProperty(b []byte, name, value string) []byte {
	if len(b) > 0 {
		b = append(b, 0x02)
	}
	b = append(b, name...)
	b = append(b, 0x01)
	return append(b, value...)
}

// compressors are pooled because creating one costs more than compressing a message.
type compressors struct {
	zlib, lz4 sync.Pool
	zstd      *zstd.Encoder
}

// compress returns the body to send and its compression flags. It does not modify body.
func (p *Producer) compress(body []byte) ([]byte, message.SysFlag, error) {
	if p.opts.CompressFrom < 0 || len(body) < p.opts.CompressFrom {
		return body, 0, nil
	}
	flag := message.FlagCompressed
	var out []byte
	var err error
	switch p.opts.Compression {
	case LZ4:
		flag |= message.FlagLZ4
		out, err = stream(&p.compressors.lz4, body, func() (resetWriter, error) { return lz4.NewWriter(nil), nil })
	case ZSTD:
		flag |= message.FlagZSTD
		out = p.compressors.zstd.EncodeAll(body, nil)
	default:
		if p.opts.Dialect.ClientNamesCompressor {
			flag |= message.FlagZLIB
		}
		out, err = stream(&p.compressors.zlib, body, func() (resetWriter, error) { return zlib.NewWriterLevel(nil, max(p.opts.CompressLevel, 0)) })
	}
	if err != nil {
		return nil, 0, fmt.Errorf("compress: %w", err)
	}
	if p.opts.KeepLarger && len(out) >= len(body) {
		return body, 0, nil
	}
	return out, flag, nil
}

// resetWriter is a reusable compressor.
type resetWriter interface {
	io.WriteCloser
	Reset(w io.Writer)
}

func stream(kept *sync.Pool, body []byte, create func() (resetWriter, error)) (_ []byte, err error) {
	w, ok := kept.Get().(resetWriter)
	if !ok {
		if w, err = create(); err != nil {
			return nil, err
		}
	}
	var out bytes.Buffer
	w.Reset(&out)
	if _, err := w.Write(body); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	kept.Put(w)
	return out.Bytes(), nil
}
