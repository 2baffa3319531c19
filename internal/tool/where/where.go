// Package where selects messages with an expression such as `body.amount > 100 && tag == "paid"`.
//
// The syntax, the arithmetic and the functions come from github.com/expr-lang/expr. Fields, comparisons and logic are
// evaluated here, because that library's machine has no third truth value, rounds large numbers, and needs the whole
// body as a map. As in SQL, a comparison with a missing field is neither true nor false.
package where

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
)

// Expr is a compiled expression. One goroutine at a time may use it.
type Expr struct {
	// PopTopic, if not nil, returns the real topic of a POP retry. The name %RETRY%GROUP_TOPIC alone
	// does not tell if it has several underscores.
	PopTopic func(*commitlog.Record) string
	// CountFrom is the physical offset from which skipped messages are counted. Set it before reading records again.
	CountFrom int64

	root     term
	now      time.Time
	bodies   *body.Reader
	skipped  [reasons]tally
	usages   []*usage
	nilTests fieldSet
	// onlyASCII says that the expression names no other character, so it can search a body whose character set is unknown.
	onlyASCII bool

	// The state of the current message.
	record     *commitlog.Record
	decoded    body.Decoded
	decodeErr  error
	hasDecoded bool
	scratch    []byte // holds converted text
	keys       []value
	steps      int
	problem    problem // the gravest so far
}

// reason is why an expression can be neither true nor false. Later reasons are graver.
type reason int

const (
	fieldMissing reason = iota // not reported
	plainText
	mismatched
	undecoded
	reasons
)

// problem describes a reason without allocating.
type problem struct {
	reason reason
	err    error  // if nil, op does not take a and b
	op     string // with its place
	a, b   kind
}

func (p problem) String() string {
	switch {
	case p.err != nil:
		return p.err.Error()
	case p.b == missing:
		return fmt.Sprintf("%s does not take %s", p.op, p.a)
	}
	return fmt.Sprintf("%s does not take %s and %s", p.op, p.a, p.b)
}

// tally counts the messages that were skipped for one reason.
type tally struct {
	count int64
	place string
	first problem
}

// maxSource limits an expression, in bytes.
const maxSource = 128 << 10

// beyondASCII matches a character that is not ASCII, and the escapes for one in a text or a pattern.
var beyondASCII = regexp.MustCompile(`[^[:ascii:]]|\\([uUpP23]|x[{89a-fA-F])`)

// Compile parses and checks an expression. An error shows the place of the mistake in its further lines.
// Times without a zone are local.
func Compile(expr string, d *body.Decoder) (*Expr, error) {
	if strings.TrimSpace(expr) == "" {
		return nil, errors.New(`the expression is empty: write a condition such as body.amount > 100 && tag == "paid"`)
	}
	if len(expr) > maxSource {
		return nil, fmt.Errorf("the expression has more than %d bytes", maxSource)
	}
	expr = strings.TrimPrefix(expr, "\ufeff")
	e := &Expr{now: time.Now(), bodies: d.NewReader(), onlyASCII: !beyondASCII.MatchString(expr)}
	if err := e.compile(expr); err != nil {
		return nil, err
	}
	return e, nil
}

// Match reports whether the expression is true for a message. It decodes the body only if it needs to.
func (e *Expr) Match(r *commitlog.Record) bool {
	e.reset(r)
	v := e.root.eval()
	skipped := !v.known() && e.problem.reason != fieldMissing
	counts := r.PhysicalOffset >= e.CountFrom || r.PhysicalOffset < 0
	if skipped && counts && !isBookkeeping(r) {
		t := &e.skipped[e.problem.reason]
		t.count++
		if t.count == 1 {
			t.place, t.first = fmt.Sprint("offset ", r.PhysicalOffset), e.problem
			if r.PhysicalOffset < 0 {
				t.place = fmt.Sprintf("%s/%d/%d", r.Topic, r.QueueID, r.QueueOffset)
			}
		}
	}
	return v.is(true)
}

// reset makes r the current message.
func (e *Expr) reset(r *commitlog.Record) {
	e.record, e.hasDecoded, e.scratch, e.steps, e.problem = r, false, e.scratch[:0], 0, problem{}
}

// isBookkeeping reports whether the broker wrote the body, so that nobody expects it to have fields.
func isBookkeeping(r *commitlog.Record) bool {
	return names.Added(string(r.Topic)) || string(r.Topic) == names.OpTopic || string(r.Topic) == names.RocksDBOpTopic
}

// Undecoded counts the messages that did not match because their bodies could not be decoded.
func (e *Expr) Undecoded() int64 { return e.skipped[undecoded].count }

// Mismatched counts the messages that did not match because a value had the wrong type.
func (e *Expr) Mismatched() int64 { return e.skipped[mismatched].count }

// Skipped counts the messages that [Expr.Warnings] describes.
func (e *Expr) Skipped() int64 { return e.skipped[plainText].count + e.Mismatched() + e.Undecoded() }

// Warnings returns one sentence for each kind of skipped message, with their number and the first of them.
func (e *Expr) Warnings() (list []string) {
	for r, what := range [reasons]string{
		plainText: "whose body has no fields", mismatched: "with a value of the wrong type", undecoded: "whose body could not be decoded",
	} {
		if t := e.skipped[r]; t.count > 0 {
			noun := "messages"
			if t.count == 1 {
				noun = "message"
			}
			list = append(list, fmt.Sprintf("skipped %d %s %s; first at %s: %s", t.count, noun, what, t.place, t.first))
		}
	}
	return list
}

// fail records a problem, and returns the value that stands for it.
func (e *Expr) fail(p problem) value {
	if p.reason > e.problem.reason {
		e.problem = p
	}
	return value{kind: failed}
}

// mismatch records that op does not take values of these kinds. For an operator with one operand, b is missing.
func (e *Expr) mismatch(op string, a, b kind) value {
	return e.fail(problem{reason: mismatched, op: op, a: a, b: b})
}
