package filter

import (
	"fmt"
	"strings"
	"unsafe"

	"github.com/rocketstore/rocketstore/message"
)

// Limits of an expression. A series of ANDs or of ORs is one level, however long it is.
const (
	MaxSelectorLength = 32 << 10 // bytes
	MaxDepth          = 256      // levels of parentheses and operators
)

// Selector is a parsed expression. Many goroutines may use it at once.
//
// One from [ParseSelector] decides as RocketMQ 5.3.3 does, also where that differs from SQL, because subscriptions rely on it.
// The grammar:
//
//	or        and {OR and}
//	and       equality {AND equality}
//	equality  relation {= relation | <> relation | IS [NOT] NULL}
//	relation  operand {(< | <= | > | >=) operand | [NOT] test}
//	test      BETWEEN operand AND operand | IN (string {, string}) | (CONTAINS | STARTSWITH | ENDSWITH) string
//	operand   (+ | - | NOT) operand | (or) | name | string | number | TRUE | FALSE | NULL
//
// Parsing ends without an error at the first token that cannot continue the expression; see [Selector.Warning].
type Selector struct {
	root             *node
	expression, rest string
	tokens           int
}

// ParseSelector parses an expression, and keeps a copy of it. An error names the position and what was expected there.
func ParseSelector(expression string) (*Selector, error) {
	return parse(expression, false)
}

func parse(expression string, standard bool) (*Selector, error) {
	if len(expression) > MaxSelectorLength {
		return nil, fmt.Errorf("SQL92 filter of %d bytes, at most %d are allowed", len(expression), MaxSelectorLength)
	}
	p := parser{text: strings.Clone(expression), standard: standard}
	p.next()
	root := p.condition(p.or())
	if standard && !isComment(p.text[p.start:]) {
		p.fail(p.start, "expected AND, OR or the end, found %q; there is no arithmetic, and for LIKE write STARTSWITH, ENDSWITH or CONTAINS",
			shorten(p.text[p.start:]))
	}
	if p.err != nil {
		return nil, fmt.Errorf("SQL92 filter %q: %w", shorten(expression), p.err)
	}
	return &Selector{root: root, expression: p.text, rest: p.text[p.start:], tokens: p.count}, nil
}

// Matches reports whether a message with these properties is selected. A nil Selector selects every message.
// It allocates nothing, unless a property overflows a float64.
func (s *Selector) Matches(p message.Properties) bool { return s == nil || s.root.decide(p) == yes }

// MatchesStored is Matches for the properties of a record, without a copy.
func (s *Selector) MatchesStored(properties []byte) bool {
	return s.Matches(message.Properties(unsafe.String(unsafe.SliceData(properties), len(properties)))) // Matches keeps nothing
}

// String returns the expression.
func (s *Selector) String() string { return s.expression }

// Size estimates the bytes that s holds.
func (s *Selector) Size() int {
	const fixed, perToken = 256, 112
	return fixed + 2*len(s.expression) + perToken*s.tokens
}

// Warning describes the end of the expression that has no effect, such as "LIKE 'a%'". It returns "" if all of it counts.
func (s *Selector) Warning() string {
	if isComment(s.rest) {
		return ""
	}
	used := strings.TrimSpace(strings.TrimSuffix(s.expression, s.rest))
	return fmt.Sprintf("the SQL92 filter ends after %q, and %q is ignored, as in RocketMQ; there is no LIKE and no arithmetic, and conditions need AND or OR between them",
		shorten(used), shorten(s.rest))
}

// isComment reports whether the rest of an expression is empty, or a comment without a line end.
func isComment(rest string) bool { return rest == "" || strings.HasPrefix(rest, "--") }

// shorten cuts a text for a message.
func shorten(s string) string {
	const most = 120
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "..."
}
