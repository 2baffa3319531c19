package body

import (
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// Without a schema, bytes count as a message only within these limits.
const (
	maxWireDepth   = 32
	maxFieldNumber = 1 << 16
)

// maxFields limits the values of one protobuf body. Two bytes on the wire can take hundreds in memory.
const maxFields = 1 << 18

// wireField is one value of a protobuf message, still encoded.
type wireField struct {
	number protowire.Number
	typ    protowire.Type
	value  []byte
}

// cutField splits off the first field of a message.
func cutField(b []byte) (f wireField, rest []byte, ok bool) {
	number, typ, tag := protowire.ConsumeTag(b)
	if tag < 0 {
		return f, nil, false
	}
	n := protowire.ConsumeFieldValue(number, typ, b[tag:])
	if n < 0 {
		return f, nil, false
	}
	f = wireField{number, typ, b[tag : tag+n]}
	if typ == protowire.BytesType {
		f.value, _ = protowire.ConsumeBytes(f.value)
	}
	return f, b[tag+n:], true
}

// wireWriter writes protobuf as JSON without a schema. A field that repeats becomes an array.
type wireWriter struct {
	out   []byte
	stack []wireField // the fields of the messages that are being written
}

func (w *wireWriter) toJSON(b []byte) ([]byte, bool) {
	w.out = w.out[:0]
	ok := w.writeMessage(b, 0)
	return w.out, ok
}

// writeMessage writes nothing and returns false if b is not a message.
func (w *wireWriter) writeMessage(b []byte, depth int) bool {
	base := len(w.stack)
	defer func() { w.stack = w.stack[:base] }()
	for len(b) > 0 {
		f, rest, ok := cutField(b)
		plausible := ok && f.typ != protowire.StartGroupType && f.number <= maxFieldNumber
		atLimit := depth == maxWireDepth || len(w.stack) == maxFields
		if !plausible || atLimit {
			return false
		}
		w.stack, b = append(w.stack, f), rest
	}
	fields := w.stack[base:]
	slices.SortStableFunc(fields, func(x, y wireField) int { return cmp.Compare(x.number, y.number) })
	w.out = append(w.out, '{')
	for i, f := range fields {
		first := i == 0 || fields[i-1].number != f.number
		last := i == len(fields)-1 || fields[i+1].number != f.number
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if first {
			w.out = append(strconv.AppendInt(append(w.out, '"'), int64(f.number), 10), '"', ':')
		}
		if first && !last {
			w.out = append(w.out, '[')
		}
		w.writeValue(f, depth)
		if last && !first {
			w.out = append(w.out, ']')
		}
	}
	w.out = append(w.out, '}')
	return true
}

func (w *wireWriter) writeValue(f wireField, depth int) {
	switch f.typ {
	case protowire.VarintType:
		n, _ := protowire.ConsumeVarint(f.value)
		w.out = strconv.AppendInt(w.out, int64(n), 10)
	case protowire.Fixed32Type:
		n, _ := protowire.ConsumeFixed32(f.value)
		w.writeFixed(uint64(n), float64(math.Float32frombits(n)), 32)
	case protowire.Fixed64Type:
		n, _ := protowire.ConsumeFixed64(f.value)
		w.writeFixed(n, math.Float64frombits(n), 64)
	default:
		// A message that begins with a text in field 1 begins with a line feed, and can be readable as a whole.
		readable := isReadable(f.value)
		mayBeMessage := !readable || len(f.value) > 0 && f.value[0] == '\n'
		if mayBeMessage && w.writeMessage(f.value, depth+1) {
			return
		}
		if readable {
			w.out, _ = jsontext.AppendQuote(w.out, f.value) // it is valid UTF-8
		} else {
			w.out = append(base64.StdEncoding.AppendEncode(append(w.out, '"'), f.value), '"')
		}
	}
}

// writeFixed writes a fixed-width value as a fraction if that has an everyday size, and as an integer otherwise.
func (w *wireWriter) writeFixed(n uint64, f float64, bits int) {
	if size := math.Abs(f); size > 1e-9 && size < 1e15 {
		w.out = strconv.AppendFloat(w.out, f, 'f', -1, bits)
	} else {
		w.out = strconv.AppendUint(w.out, n, 10)
	}
}
