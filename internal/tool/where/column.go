package where

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser/lexer"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/tool/body"
)

// maxColumns limits the columns of one list.
const maxColumns = 64

// Columns computes values such as body.amount for each message. One goroutine at a time may use it. nil has no columns.
type Columns struct {
	expr  *Expr
	names []string
	terms []term
	cells []Cell

	used   bool             // Of has been called
	filled [maxColumns]bool // a message had a value
}

// Cell is the value of a column in one message. The zero value means that the message has none.
type Cell struct {
	// Text is JSON, unless IsText is set. A number from the body keeps its digits.
	Text   []byte
	IsText bool
}

// IsNumber reports whether the value is a number.
func (c Cell) IsNumber() bool {
	if c.IsText || len(c.Text) == 0 {
		return false
	}
	return c.Text[0] == '-' || isDigit(c.Text[0])
}

// Value returns the cell for package json.
func (c Cell) Value() any {
	if c.IsText {
		return string(c.Text)
	}
	return json.RawMessage(c.Text)
}

// CompileColumns compiles lists of expressions that are separated by commas. It returns nil if there is no list.
func CompileColumns(lists []string, d *body.Decoder) (*Columns, error) {
	if len(lists) == 0 {
		return nil, nil
	}
	c := &Columns{expr: &Expr{now: time.Now(), bodies: d.NewReader()}}
	for _, list := range lists {
		for _, name := range splitList(list) {
			if err := c.add(strings.TrimSpace(name)); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

func (c *Columns) add(name string) error {
	switch {
	case name == "":
		return errors.New("a column is empty: name a field such as body.amount")
	case slices.Contains(c.names, name):
		return nil
	case len(c.names) == maxColumns || len(name) > maxSource:
		return fmt.Errorf("the limit is %d columns of %d bytes each", maxColumns, maxSource)
	}
	if err := c.expr.compileAs(name, (*compiler).term); err != nil {
		return err
	}
	c.names, c.terms, c.cells = append(c.names, name), append(c.terms, c.expr.root), append(c.cells, Cell{})
	return nil
}

// splitList splits at the commas outside brackets and strings.
func splitList(list string) (parts []string) {
	tokens, _ := lexer.Lex(file.NewSource(list)) // the parser reports the error
	source, from, depth := []rune(list), 0, 0
	for _, t := range tokens {
		switch {
		case t.Is(lexer.Bracket, "(", "[", "{"):
			depth++
		case t.Is(lexer.Bracket):
			depth--
		case depth == 0 && t.Is(lexer.Operator, ","):
			parts, from = append(parts, string(source[from:t.From])), t.To
		}
	}
	return append(parts, string(source[from:]))
}

// Names returns the expressions as they were written.
func (c *Columns) Names() []string {
	if c == nil {
		return nil
	}
	return c.names
}

// Of returns the cells of a message. They are valid until the next call, and as long as r is.
func (c *Columns) Of(r *commitlog.Record) []Cell {
	if c == nil {
		return nil
	}
	e := c.expr
	e.record, e.hasDecoded, e.scratch = r, false, e.scratch[:0]
	for i, t := range c.terms {
		e.steps = 0
		v := t.eval()
		c.cells[i], c.filled[i], c.used = e.cell(v), c.filled[i] || v.known(), true
	}
	return c.cells
}

// Warnings names the columns that have stayed empty, since they may be misspelt.
func (c *Columns) Warnings() (list []string) {
	for i, name := range c.Names() {
		if c.used && !c.filled[i] {
			list = append(list, "no listed message has a value in the column "+name)
		}
	}
	return list
}

func (e *Expr) cell(v value) Cell {
	switch {
	case !v.known():
		return Cell{}
	case v.kind == text:
		return Cell{v.b, true}
	case v.kind == instant:
		return Cell{e.keep(time.UnixMicro(v.n).UTC().AppendFormat(e.scratch, "2006-01-02T15:04:05.000Z")), true}
	case v.kind == duration:
		return Cell{e.keep(append(e.scratch, time.Duration(v.n).String()...)), true}
	case v.kind == boolean:
		return Cell{Text: e.keep(strconv.AppendBool(e.scratch, v.is(true)))}
	case v.b != nil && json.Valid(v.b):
		return Cell{Text: v.b}
	case v.kind == number && !v.inexact:
		return Cell{Text: e.keep(strconv.AppendInt(e.scratch, v.n, 10))}
	case v.kind == number && !math.IsInf(v.float(), 0) && !math.IsNaN(v.float()):
		return Cell{Text: e.keep(strconv.AppendFloat(e.scratch, v.float(), 'f', -1, 64))}
	}
	if items, ok := e.toGo(v); ok {
		return Cell{Text: e.fromGo(items).b}
	}
	return Cell{}
}

var plainName = regexp.MustCompile(`^[\pL_][\pL\d_]*$`)

// maxFieldDepth limits how far FieldsOf descends into objects.
const maxFieldDepth = 3

// FieldsOf returns the columns for the first fields of a JSON body, at most limit.
func FieldsOf(d body.Decoded, limit int) (columns []string) {
	var e Expr
	var descend func(path string, raw []byte, depth int)
	descend = func(path string, raw []byte, depth int) {
		e.members(raw, func(name, raw []byte) {
			if len(columns) == limit {
				return
			}
			column := path + "[" + strconv.Quote(string(name)) + "]"
			if plainName.Match(name) {
				column = path + "." + string(name)
			}
			if raw[0] == '{' && depth < maxFieldDepth {
				descend(column, raw, depth+1)
			} else {
				columns = append(columns, column)
			}
		})
	}
	if raw := bytes.TrimSpace(d.Text); d.JSON && bytes.HasPrefix(raw, []byte("{")) {
		descend("body", raw, 1)
	}
	return columns
}
