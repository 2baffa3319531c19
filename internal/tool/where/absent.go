package where

import (
	"bytes"
	"fmt"
	"maps"

	"github.com/expr-lang/expr/ast"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// The limits of the search for the name that was meant.
const (
	maxSampled  = 1000 // objects
	maxSiblings = 1000 // names
)

// usage records whether any message had a field that the expression names.
type usage struct {
	path, name string
	probe      func() value // nil if the field depends on a variable
	found      bool
	misses     int64
	siblings   map[string]bool // the names that messages had instead
}

// AbsentField is a field or property that no message had.
type AbsentField struct {
	Path    string // as in the expression
	Nearest string // a name that messages have in its place, or ""
	Similar bool   // Nearest differs only by a typing mistake
	Selects bool   // the expression asks for its absence, with == nil, not in or a default
}

// String describes the field in a sentence.
func (f AbsentField) String() string {
	if f.Nearest == "" {
		return "no message has the field " + f.Path
	}
	return fmt.Sprintf("no message has the field %s; the nearest name is %q", f.Path, f.Nearest)
}

// AbsentFields lists the fields that [Expr.Match] and [Expr.RecordFields] have looked for and never found.
func (e *Expr) AbsentFields() (list []AbsentField) {
	done := map[string]bool{}
	for _, u := range e.usages {
		done[u.path] = done[u.path] || u.found
	}
	for _, u := range e.usages {
		if u.misses > 0 && !done[u.path] {
			nearest, similar := words.Nearest(u.name, maps.Keys(u.siblings))
			list, done[u.path] = append(list, AbsentField{u.path, nearest, similar, e.nilTests[u.path]}), true
		}
	}
	return list
}

// RecordFields looks for the fields that no message has had so far. Match skips those on which its result does not depend.
func (e *Expr) RecordFields(r *commitlog.Record) {
	e.reset(r)
	for _, u := range e.usages {
		if !u.found && u.probe != nil {
			u.probe()
		}
	}
}

// recordNilTest records the fields whose absence can make n true.
func (e *Expr) recordNilTest(n *ast.BinaryNode) {
	_, leftNil := n.Left.(*ast.NilNode)
	_, rightNil := n.Right.(*ast.NilNode)
	_, rightField := n.Right.(*ast.MemberNode)
	comparesWithNil := n.Operator == "==" && (leftNil || rightNil)
	hasDefault := n.Operator == "??" && !rightField
	if comparesWithNil || hasDefault {
		if e.nilTests == nil {
			e.nilTests = fieldSet{}
		}
		ast.Walk(&n.Left, e.nilTests)
		ast.Walk(&n.Right, e.nilTests)
	}
}

// recordNotIn records the field of a negated "NAME" in body, or in properties.
func (c *compiler) recordNotIn(negated ast.Node) {
	n, ok := negated.(*ast.BinaryNode)
	if !ok || n.Operator != "in" {
		return
	}
	if _, named := n.Left.(*ast.StringNode); named && (n.Right.String() == "body" || n.Right.String() == "properties") {
		field := &ast.MemberNode{Node: n.Right, Property: n.Left}
		c.term(&ast.BinaryNode{Operator: "==", Left: field, Right: &ast.NilNode{}})
	}
}

// fieldSet collects the paths of the fields in a tree.
type fieldSet map[string]bool

// Visit implements [ast.Visitor].
func (s fieldSet) Visit(n *ast.Node) {
	if field, ok := (*n).(*ast.MemberNode); ok {
		s[field.String()] = true
	}
}

// track returns the term for a field. eval receives nil unless the key is a constant name, or a number in the body itself.
func (c *compiler) track(n *ast.MemberNode, of, key term, k kind, eval func(*usage) value) term {
	var u *usage
	t := term{kind: k, eval: func() value { return eval(u) }, direct: key.constant && (of.direct || of.field != "")}
	namesField := key.kind == text || key.kind == number && of.field == "body"
	if key.constant && namesField {
		u = &usage{path: n.String(), name: string(c.spell(key.eval()).b), siblings: map[string]bool{}}
		c.usages = append(c.usages, u)
		if t.direct {
			u.probe = t.eval
		}
	}
	return t
}

// trackedMember is member that updates u. A field whose value is null exists.
func (e *Expr) trackedMember(u *usage, op string, of, key value) value {
	v := e.member(op, of, key)
	if u == nil || u.found {
		return v
	}
	u.found = v.known() || of.kind == object && e.lookUp(of.b, e.spell(key).b) != nil
	u.misses++
	if !u.found && of.kind == object && u.misses <= maxSampled {
		e.members(of.b, func(name, _ []byte) { u.addSibling(name) })
	}
	return v
}

// trackedProperty is property that updates u.
func (e *Expr) trackedProperty(u *usage) value {
	v := e.property(u.name)
	if u.found = u.found || v.known(); u.found {
		return v
	}
	u.misses++
	if u.misses <= maxSampled {
		for pair := range bytes.SplitSeq(e.record.Properties, []byte{2}) {
			name, _, _ := bytes.Cut(pair, []byte{1})
			u.addSibling(name)
		}
	}
	return v
}

func (u *usage) addSibling(name []byte) {
	if len(name) > 0 && len(u.siblings) < maxSiblings && !u.siblings[string(name)] {
		u.siblings[string(name)] = true
	}
}
