package where

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/parser/lexer"
)

// term is a compiled part of an expression.
type term struct {
	eval     func() value
	kind     kind   // missing if it depends on the message
	constant bool   // eval needs no message
	field    string // the field's main name, if the term is just a field
	direct   bool   // the term is a path of constant keys into a field
	node     ast.Node
}

func constant(v value) term {
	return term{eval: func() value { return v }, kind: v.kind, constant: true}
}

func (t term) isNil() bool { return t.constant && t.kind == missing }

// compiler turns a syntax tree into terms.
type compiler struct {
	*Expr
	source []rune
	names  map[string]term // fields, variables, and # inside a predicate
	err    *file.Error     // the first mistake
}

func (e *Expr) compile(source string) error { return e.compileAs(source, (*compiler).condition) }

// compileAs compiles source, and makes the root of its tree with translate.
func (e *Expr) compileAs(source string, translate func(*compiler, ast.Node) term) error {
	c := &compiler{Expr: e, source: []rune(source), names: e.fields()}
	tree, err := parser.Parse(maskLargeNumbers(source))
	if err == nil {
		e.root = translate(c, tree.Node)
	} else if !errors.As(err, &c.err) {
		return err
	}
	if c.err == nil {
		return nil
	}
	c.err.Message += hintForSQL(source, c.err)
	return c.err.Bind(file.NewSource(source))
}

// hintForSQL returns advice for the words of SQL in an expression that has a mistake, or "".
func hintForSQL(source string, mistake *file.Error) string {
	words := map[string]string{
		"AND": "and", "OR": "or", "NOT": "not", "IN": "in [...]", "TRUE": "true", "FALSE": "false", "CONTAINS": "contains",
		"LIKE": "contains or matches", "IS": "== nil or != nil", "BETWEEN": ">= and <=",
	}
	var advice []string
	if strings.Contains(mistake.Message, `Operator("=")`) {
		advice = append(advice, "compare with ==")
	}
	tokens, _ := lexer.Lex(file.NewSource(source)) // the parser has reported the error
	for i, t := range tokens {
		word := strings.ToUpper(t.Value)
		right := words[word]
		isSQL := t.Kind == lexer.Identifier && right != "" && right != t.Value
		isField := i > 0 && tokens[i-1].Value == "."
		if isSQL && !isField {
			advice = append(advice, fmt.Sprintf("write %q for %q", right, t.Value))
			delete(words, word)
		}
	}
	if advice == nil {
		return ""
	}
	return ": " + strings.Join(advice, "; ")
}

// maskLargeNumbers replaces each integer that the parser would refuse with a fraction of equal length. The compiler
// reads fractions from the original source.
func maskLargeNumbers(source string) string {
	tokens, _ := lexer.Lex(file.NewSource(source)) // the parser reports the error
	masked := []rune(source)
	for _, t := range tokens {
		digits := strings.ReplaceAll(t.Value, "_", "")
		if _, err := strconv.ParseInt(digits, 10, 64); t.Kind == lexer.Number && errors.Is(err, strconv.ErrRange) {
			copy(masked[t.From:], []rune("0."+strings.Repeat("0", len(t.Value)-2)))
		}
	}
	return string(masked)
}

// refuse records a mistake, and returns a term that lets the compiler continue.
func (c *compiler) refuse(n ast.Node, format string, args ...any) term {
	if c.err == nil {
		c.err = &file.Error{Location: n.Location(), Message: fmt.Sprintf(format, args...)}
	}
	return term{eval: func() value { return value{} }, node: n}
}

// place names an operator for a warning.
func place(op string, n ast.Node) string {
	return fmt.Sprintf("%s at character %d", op, n.Location().From+1)
}

func (c *compiler) term(n ast.Node) term {
	t := c.translate(n)
	t.node = n
	return t
}

func (c *compiler) terms(nodes ...ast.Node) (all []term) {
	for _, n := range nodes {
		all = append(all, c.term(n))
	}
	return all
}

func (c *compiler) translate(node ast.Node) term {
	switch n := node.(type) {
	case *ast.NilNode:
		return constant(value{})
	case *ast.BoolNode:
		return constant(boolValue(n.Value))
	case *ast.IntegerNode:
		return constant(intValue(int64(n.Value)))
	case *ast.FloatNode:
		return c.fraction(n, "")
	case *ast.StringNode:
		return constant(textValue([]byte(n.Value)))
	case *ast.BytesNode:
		return constant(textValue(n.Value))
	case *ast.IdentifierNode:
		return c.name(n, n.Value)
	case *ast.PointerNode:
		return c.name(n, "#"+n.Name)
	case *ast.ChainNode:
		return c.term(n.Node)
	case *ast.PredicateNode:
		return c.term(n.Node)
	case *ast.MemberNode:
		return c.access(n)
	case *ast.ArrayNode:
		return c.array(n)
	case *ast.UnaryNode:
		return c.unary(n)
	case *ast.BinaryNode:
		c.recordNilTest(n)
		return c.binary(n)
	case *ast.ConditionalNode:
		return c.choice(n)
	case *ast.VariableDeclaratorNode:
		return c.let(n)
	case *ast.SliceNode:
		return c.slice(n)
	case *ast.BuiltinNode:
		return c.builtin(n)
	case *ast.CallNode:
		return c.method(n)
	}
	return c.refuse(node, "object literals and sequences are not supported: compare single fields, and join conditions with &&")
}

// fraction reads a number that is not an int64, and keeps all its digits.
func (c *compiler) fraction(n *ast.FloatNode, sign string) term {
	digits := strings.TrimLeft(strings.ReplaceAll(string(c.source[n.Location().From:n.Location().To]), "_", ""), "0")
	if digits == "" || !isDigit(digits[0]) {
		digits = "0" + digits
	}
	if v, ok := parseNumber([]byte(sign + digits)); ok {
		return constant(v)
	}
	return c.refuse(n, "the number is out of range")
}

func (c *compiler) name(n ast.Node, name string) term {
	if t, ok := c.names[name]; ok {
		return t
	}
	switch name {
	case "null":
		return constant(value{})
	case "key":
		return c.refuse(n, `unknown name key: a message can have several, so write "KEY" in keys`)
	}
	return c.refuse(n, "unknown name %s: write body.%[1]s for a field of the body, %[1]q for text, or one of %s", name, fieldNames)
}

// condition compiles a term that must be true or false.
func (c *compiler) condition(n ast.Node) term {
	t := c.term(n)
	if t.kind == boolean {
		return t
	}
	if t.kind != missing || t.isNil() {
		return c.refuse(n, "expected a condition, but this is %s: compare it with something, and put what follows not or ! in parentheses", t.kind)
	}
	return c.require(boolean, place("the condition", n), t)
}

// require converts the values of t to kind k. Any other known value is a mismatch of op.
func (c *compiler) require(k kind, op string, t term) term {
	return term{kind: k, eval: func() value {
		v := c.convert(t.eval(), k)
		if v.known() && v.kind != k {
			return c.mismatch(op, v.kind, missing)
		}
		return v
	}}
}

func (c *compiler) access(n *ast.MemberNode) term {
	of, key, op := c.term(n.Node), c.term(n.Property), place("the field", n)
	isScalar := of.kind != missing && of.kind < list
	nameInList := of.kind == list && key.kind == text
	switch {
	case of.field == "properties" && key.constant && key.kind == text:
		return c.track(n, of, key, text, c.trackedProperty)
	case of.field == "body":
		return c.track(n, of, key, missing, func(u *usage) value {
			k := key.eval()
			return c.trackedMember(u, op, c.bodyWith(k), k)
		})
	case isScalar, nameInList:
		return c.refuse(n, "%s is %s and has no fields", n.Node, of.kind)
	}
	return c.track(n, of, key, missing, func(u *usage) value {
		v := of.eval()
		if !v.known() {
			u = nil // the enclosing field is the absent one
		}
		return c.trackedMember(u, op, v, key.eval())
	})
}

func (c *compiler) array(n *ast.ArrayNode) term {
	parts := c.terms(n.Nodes...)
	return c.fold(n, parts, term{kind: list, eval: func() value {
		items := make([]value, len(parts))
		for i, part := range parts {
			items[i] = part.eval()
		}
		return value{kind: list, items: &items}
	}})
}

// fold computes t now if all its parts are constant, so that a mistake in it is shown with its place.
func (c *compiler) fold(n ast.Node, parts []term, t term) term {
	for _, part := range parts {
		if !part.constant {
			return t
		}
	}
	v := t.eval()
	if v.kind == failed {
		return c.refuse(n, "%s", c.problem)
	}
	c.scratch = nil // v may point into it
	return constant(v)
}

func (c *compiler) choice(n *ast.ConditionalNode) term {
	test, yes, no := c.condition(n.Cond), c.term(n.Exp1), c.term(n.Exp2)
	return term{eval: func() value {
		switch v := test.eval(); {
		case v.is(true):
			return yes.eval()
		case v.is(false):
			return no.eval()
		default:
			return v
		}
	}}
}

func (c *compiler) let(n *ast.VariableDeclaratorNode) term {
	bound := c.term(n.Value)
	var v value
	variable := term{kind: bound.kind, eval: func() value { return v }}
	if bound.constant && bound.kind != list || bound.field != "" {
		variable = bound
	}
	defer c.bind(n.Name, variable)()
	rest := c.term(n.Expr)
	return term{kind: rest.kind, eval: func() value {
		v = bound.eval()
		return rest.eval()
	}}
}

// bind defines a name until the result is called.
func (c *compiler) bind(name string, t term) (unbind func()) {
	outer := c.names
	c.names = maps.Clone(outer)
	c.names[name] = t
	return func() { c.names = outer }
}
