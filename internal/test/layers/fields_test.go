package layers_test

import (
	"go/ast"
	"go/doc"
	"go/types"
	"path"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// docLink matches a link of a comment, such as [backup.New] or [Store.Put].
var docLink = regexp.MustCompile(`\[\*?[\w./]*[A-Z]\w*]`)

// A user cannot name an internal type or look it up. So the field's comment must lead to something public.
func TestAFieldOfAnInternalTypeLinksToWhereItsValueComesFrom(t *testing.T) {
	internal := map[string]map[string]bool{} // the names of the internal packages that each public package imports
	for _, c := range readImports(t) {
		target, ours := inModule(c.path)
		if c.test || isInternal(c.pkg) || !ours || !isInternal(target) {
			continue
		}
		if internal[c.pkg] == nil {
			internal[c.pkg] = map[string]bool{}
		}
		internal[c.pkg][path.Base(target)] = true
	}
	seen := 0
	for pkg, names := range internal {
		for _, owner := range readDoc(t, pkg).Types {
			for _, f := range fieldsOf(owner) {
				if !usesPackage(f.Type, names) {
					continue
				}
				seen++
				if !docLink.MatchString(f.Doc.Text() + f.Comment.Text()) {
					t.Errorf("%s: %s%v has the type %s; use a public alias, or link to what makes or explains the value",
						pkg, owner.Name, f.Names, types.ExprString(f.Type))
				}
			}
		}
	}
	require.Positive(t, seen)
}

// fieldsOf returns the exported fields of a struct.
func fieldsOf(owner *doc.Type) []*ast.Field {
	if s, ok := owner.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.StructType); ok {
		return s.Fields.List
	}
	return nil
}

// usesPackage reports whether a type uses one of some packages.
func usesPackage(x ast.Expr, packages map[string]bool) bool {
	for n := range ast.Preorder(x) {
		if s, ok := n.(*ast.SelectorExpr); ok && packages[types.ExprString(s.X)] {
			return true
		}
	}
	return false
}
