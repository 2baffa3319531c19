package where

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/message"
)

var (
	errPlainText = errors.New(`it is not JSON; search text with body contains "word"`)
	errBadJSON   = errors.New("it is not valid JSON")
	errBinary    = errors.New("it is binary, or text that needs --charset")
	errNoSchema  = errors.New("it looks like protobuf: add --proto, or use field numbers such as body[1]")
	errPopTopic  = errors.New("the name of this retry topic does not tell its realTopic: use topic instead")
)

// fieldNames lists the fields for errors, without the aliases.
const fieldNames = "topic, realTopic, queue, queueOffset, offset, tag, keys, id, msgId, properties, stored, born, " +
	"producer, bornHost, storeHost, retries, flag, size, bodyLength, body, text"

// fields returns the names that an expression can use.
func (e *Expr) fields() map[string]term {
	all := make(map[string]term)
	add := func(k kind, eval func() value, names ...string) {
		for _, name := range names { // the aliases are mostly the names in "cat --json"
			all[name] = term{kind: k, eval: eval, field: names[0]}
		}
	}
	add(text, func() value { return shownTopic(e.record.Topic) }, "topic")
	add(text, e.realTopic, "realTopic")
	add(number, func() value { return intValue(int64(e.record.QueueID)) }, "queue", "queueId")
	add(number, func() value { return intValue(e.record.QueueOffset) }, "queueOffset")
	add(number, func() value { return e.ifInLog(intValue(e.record.PhysicalOffset)) }, "offset", "physicalOffset")
	add(text, func() value { return e.storedProperty(message.PropertyTags) }, "tag")
	add(list, e.keyList, "keys")
	add(text, func() value { return e.storedProperty(message.PropertyUniqueKey) }, "id")
	add(text, func() value { return e.ifInLog(textValue([]byte(e.record.ID()))) }, "msgId")
	add(object, e.allProperties, "properties")
	add(instant, func() value { return value{kind: instant, n: e.record.StoreTimestamp * 1000} }, "stored", "storeTime")
	add(instant, func() value { return value{kind: instant, n: e.record.BornTimestamp * 1000} }, "born", "bornTime")
	add(number, func() value { return intValue(e.record.StoreTimestamp) }, "storeTimestamp")
	add(number, func() value { return intValue(e.record.BornTimestamp) }, "bornTimestamp")
	add(text, func() value { return textValue(e.keep(e.record.BornHost.Addr.Unmap().AppendTo(e.scratch))) }, "producer")
	add(text, func() value { return e.host(e.record.BornHost) }, "bornHost")
	add(text, func() value { return e.host(e.record.StoreHost) }, "storeHost")
	add(number, func() value { return intValue(int64(e.record.ReconsumeTimes)) }, "retries", "reconsumeTimes")
	add(number, func() value { return intValue(int64(e.record.Flag)) }, "flag")
	add(number, func() value { return intValue(int64(e.record.Size)) }, "size", "storeSize")
	add(number, func() value { return intValue(int64(len(e.record.Body))) }, "bodyLength")
	add(missing, e.body, "body")
	add(text, e.bodyText, "text")
	return all
}

// ifInLog returns v, unless the message comes from an archive and so has no place in the commit log.
func (e *Expr) ifInLog(v value) value {
	if e.record.PhysicalOffset < 0 {
		return value{}
	}
	return v
}

// escapeMark is part of every escaped name and header.
const escapeMark = "%%"

func shownTopic(stored []byte) value {
	if bytes.Contains(stored, []byte(escapeMark)) {
		return textValue([]byte(names.Show(string(stored))))
	}
	return textValue(stored)
}

// realTopic returns the topic to which the producer sent the message.
func (e *Expr) realTopic() value {
	topic := e.record.Topic
	if names.HasRealTopic(topic) {
		if target := e.storedProperty(message.PropertyRealTopic); target.known() {
			topic = target.b
		}
	}
	if names.OfGroup(topic) {
		if origin := e.storedProperty(message.PropertyRetryTopic); origin.known() {
			topic = origin.b
		}
	}
	if !bytes.HasPrefix(topic, []byte(names.RetryPrefix)) {
		return shownTopic(topic)
	}
	// A POP retry has its topic only in the name: %RETRY%GROUP+TOPIC or %RETRY%GROUP_TOPIC.
	if _, origin, ok := bytes.Cut(topic, []byte("+")); ok {
		return shownTopic(origin)
	}
	if bytes.Count(topic, []byte("_")) <= 1 {
		return shownTopic(topic[bytes.IndexByte(topic, '_')+1:])
	}
	if e.PopTopic != nil {
		if origin := e.PopTopic(e.record); !strings.HasPrefix(origin, names.RetryPrefix) {
			return shownTopic([]byte(origin))
		}
	}
	return e.fail(problem{reason: mismatched, err: errPopTopic})
}

func (e *Expr) host(h message.Host) value {
	b := e.scratch
	if h.Is6() {
		b = append(h.Addr.AppendTo(append(b, '[')), ']')
	} else {
		b = h.Addr.AppendTo(b)
	}
	return textValue(e.keep(strconv.AppendInt(append(b, ':'), int64(h.Port), 10)))
}

func (e *Expr) keyList() value {
	e.keys = e.keys[:0]
	for key := range bytes.SplitSeq(e.storedProperty(message.PropertyKeys).b, []byte(" ")) {
		if len(key) > 0 {
			e.keys = append(e.keys, textValue(key))
		}
	}
	return value{kind: list, items: &e.keys}
}

func (e *Expr) storedProperty(name string) value {
	if b := message.Lookup(e.record.Properties, name); b != nil {
		return textValue(b)
	}
	return value{}
}

// property returns the header of that name, or else the property.
func (e *Expr) property(name string) value {
	if bytes.Contains(e.record.Properties, []byte(escapeMark)) {
		if b, ok := e.record.Header(name); ok {
			return textValue(b)
		}
	}
	return e.storedProperty(name)
}

func (e *Expr) allProperties() value {
	all := message.Properties(e.record.Properties).Map()
	for name, b := range e.record.Headers() {
		all[name] = string(b)
	}
	if len(all) == 0 {
		return value{kind: object, b: []byte("{}")}
	}
	return e.fromGo(all)
}

// decode decodes the body of the current message once.
func (e *Expr) decode() {
	if !e.hasDecoded {
		e.decoded, e.decodeErr = e.bodies.Decode(e.record)
		e.hasDecoded = true
	}
}

func (e *Expr) body() value {
	e.decode()
	if e.decoded.JSON {
		return e.jsonValue(bytes.TrimSpace(e.decoded.Text))
	}
	return e.bodyText()
}

// bodyText returns the body for searching. Where the format is unknown or only guessed, that is its bytes.
func (e *Expr) bodyText() value {
	e.decode()
	switch {
	case errors.Is(e.decodeErr, body.ErrNotUTF8) && e.onlyASCII:
		return textValue(e.decoded.Plain)
	case e.decodeErr != nil:
		return e.fail(problem{reason: undecoded, err: e.decodeErr})
	case e.decoded.Kind == body.Binary || e.decoded.Kind == body.Wire:
		return textValue(e.decoded.Plain)
	case e.decoded.JSON:
		return textValue(e.unescape(e.decoded.Text))
	}
	return textValue(e.decoded.Text)
}

// bodyWith returns the body in order to look for key. It records why a body cannot have such a field.
func (e *Expr) bodyWith(key value) value {
	v := e.body()
	switch {
	case e.decoded.Kind == body.Wire && e.convert(key, number).kind != number:
		return e.fail(problem{reason: undecoded, err: errNoSchema})
	case v.kind != text:
		return v
	case e.decoded.Kind == body.Binary:
		return e.fail(problem{reason: undecoded, err: cmp.Or(e.decodeErr, errBinary)})
	case bytes.HasPrefix(bytes.TrimSpace(v.b), []byte("{")) || bytes.HasPrefix(v.b, []byte("[{")):
		return e.fail(problem{reason: undecoded, err: errBadJSON})
	}
	e.fail(problem{reason: plainText, err: errPlainText})
	return value{}
}

// member returns a field of an object or an item of a list.
func (e *Expr) member(op string, v, key value) value {
	whole := key.kind == number && !key.inexact
	switch {
	case !v.known() || !key.known():
		return unknown(v, key)
	case v.kind == object && (key.kind == text || whole):
		return e.jsonValue(e.lookUp(v.b, e.spell(key).b))
	case v.kind == list && whole:
		return e.item(v, key.n)
	}
	return e.mismatch(op, v.kind, missing)
}

// spell returns the digits of a number as text, and any other value unchanged.
func (e *Expr) spell(v value) value {
	switch {
	case v.kind != number:
	case v.b != nil:
		return textValue(v.b)
	case !v.inexact:
		return textValue(e.keep(strconv.AppendInt(e.scratch, v.n, 10)))
	}
	return v
}
