package config

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// maxNodes limits the number of values in a file: two bytes of text can take more than a hundred bytes of memory.
// Offsets such as {0:5,3:7} are stored compactly and do not count.
const maxNodes = 4 << 20

var (
	errEmpty = errors.New("the file is empty")
	errZeros = errors.New("the file holds zero bytes only")
)

// checkNotBlank returns an error if a file has no content at all.
func checkNotBlank(b []byte) error {
	switch {
	case len(bytes.TrimSpace(b)) == 0:
		return errEmpty
	case len(bytes.Trim(b, "\x00")) == 0:
		return errZeros
	}
	return nil
}

// parse reads a whole file into a tree.
func parse(b []byte) (value, error) {
	if err := checkNotBlank(b); err != nil {
		return value{}, err
	}
	p := parser{Reader: fastjson.NewFileReader(b), nodes: 1}
	v := p.value()
	return v, p.End()
}

// decodeTable fills a table from the content of its file. After an error the table is empty.
func decodeTable(b []byte, t Table) error {
	t.reset()
	v, err := parse(b)
	if err != nil {
		return err
	}
	if err = t.decode(&v); err != nil {
		t.reset()
	}
	if invalid, ok := errors.AsType[*valueError](err); ok {
		return fastjson.NewFileReader(b).ErrorAt(invalid.pos, err)
	}
	return err
}

// parser builds a tree of values and counts them.
type parser struct {
	*fastjson.Reader
	nodes int
}

// reserve counts n more values and reports whether they are within the limit.
func (p *parser) reserve(n int) bool {
	p.nodes += n
	if p.nodes > maxNodes {
		p.Fail(fmt.Errorf("more than %d values", maxNodes))
	}
	return p.nodes <= maxNodes
}

func (p *parser) value() value {
	rest, pos := p.Peek()
	v := value{pos: pos}
	switch rest[:min(1, len(rest))] {
	case "{":
		v.kind = object
		p.Object(func(key string) { p.member(&v, key) })
	case "[":
		v.kind, v.spread = array, strings.HasPrefix(rest, "[\n")
		p.Array(func() {
			if p.reserve(1) {
				v.items = append(v.items, p.value())
			}
		})
	case `"`, "'":
		v.kind, v.text = text, p.Text()
	default:
		v.text = p.literal(rest, pos)
	}
	return v
}

// member reads one member into the object o.
func (p *parser) member(o *value, key string) {
	m := member{name: key, bare: p.BareKey() && isDigits(strings.TrimPrefix(key, "-"))}
	if p.BareKey() && key[0] == '{' {
		p.Fail(errors.New("a name is expected before the colon, found an object"))
	}
	m.value = p.value()
	if m.bare && m.value.kind == literal && len(o.members) == 0 {
		id, idErr := strconv.ParseInt(key, 10, 32)
		if at, err := strconv.ParseInt(m.value.text, 10, 64); idErr == nil && err == nil {
			o.offsets = append(o.offsets, offset{int32(id), at})
			return
		}
	}
	if p.reserve(1 + len(o.offsets)) {
		o.expand()
		o.members = append(o.members, m)
	}
}

// literal reads a number or a keyword and returns it in a spelling that RocketMQ reads.
func (p *parser) literal(rest string, pos int) string {
	word := p.Word()
	if isDigits(word) || numberPattern.MatchString(word) {
		return word
	}
	switch lower := strings.ToLower(word); lower {
	case "true", "false", "null":
		return lower
	case "undefined", "nan":
		return "null"
	}
	if word == rest {
		p.Fail(fmt.Errorf("%w: %.40q is not a complete value", fastjson.ErrTruncated, word))
	} else {
		p.FailAt(pos, fmt.Errorf("a number, true, false or a string in quotes is expected, found %.40q", word))
	}
	return ""
}
