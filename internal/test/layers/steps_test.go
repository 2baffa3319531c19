package layers_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A reader takes the line "if mu.Lock(); done {" for a test, and misses the lock. So the statement before the semicolon may only set
// the variable that follows it. The check covers the tests and the other modules too, whatever their build tags say.
func TestNoSideEffectOpensAnIfOrASwitch(t *testing.T) {
	positions := token.NewFileSet()
	for _, name := range goFiles(t) {
		f, err := parser.ParseFile(positions, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		require.NoError(t, err)
		if ast.IsGenerated(f) {
			continue
		}
		for node := range ast.Preorder(f) {
			if step := hiddenStep(node); step != nil {
				t.Errorf("%s: put the statement before the semicolon on a line of its own", positions.Position(step.Pos()))
			}
		}
	}
}

func TestHiddenStepsAreFound(t *testing.T) {
	for source, hidden := range map[string]bool{
		`if done {}`:                              false,
		`if err := f(); err != nil {}`:            false,
		`if s.n, err = f(); err != nil {}`:        false,
		`if s.err = f(); !errors.Is(s.err, e) {}`: false,
		`if a, b := f(), g(); a > 0 {}`:           false,
		`if a, b = f(), g(); a > b {}`:            false,
		`switch n := f(); n {}`:                   false,
		`switch n := f(); { case n > 0: }`:        false,
		`switch v := f(); v.(type) {}`:            false,
		`if mu.Lock(); done {}`:                   true,
		`if n++; n > 3 {}`:                        true,
		`if n += f(); n > 3 {}`:                   true,
		`if c <- 1; done {}`:                      true,
		`if a = f(); b {}`:                        true,
		`if a := f(); b {}`:                       true,
		`if _ = f(); b {}`:                        true,
		`if a, b = f(), g(); a > 0 {}`:            true,
		`if s.n = f(); s.m > 0 {}`:                true,
		`if n = f(); s.n > 0 {}`:                  true,
		`if m[k] = v; len(m) > 9 {}`:              true,
		`if a {} else if f(); b {}`:               true,
		`switch f(); n {}`:                        true,
		`switch a = f(); { case b: use(a) }`:      true,
		`switch f(); v := v.(type) {}`:            true,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+source+"}", 0)
		require.NoError(t, err)
		found := slices.ContainsFunc(slices.Collect(ast.Preorder(f)), func(n ast.Node) bool { return hiddenStep(n) != nil })
		require.Equal(t, hidden, found, source)
	}
}

// hiddenStep returns the statement that opens an if or a switch, unless that statement only sets what is then tested.
func hiddenStep(node ast.Node) ast.Stmt {
	var (
		step  ast.Stmt
		tests []ast.Node
	)
	switch n := node.(type) {
	case *ast.IfStmt:
		step, tests = n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		step, tests = n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		step, tests = n.Init, testsOfSwitch(n)
	}
	if set, ok := step.(*ast.AssignStmt); ok && setsWhatIsTested(set, tests) {
		return nil
	}
	return step
}

func testsOfSwitch(s *ast.SwitchStmt) (tests []ast.Node) {
	if s.Tag != nil {
		tests = append(tests, s.Tag)
	}
	for _, clause := range s.Body.List {
		for _, value := range clause.(*ast.CaseClause).List {
			tests = append(tests, value)
		}
	}
	return tests
}

func setsWhatIsTested(set *ast.AssignStmt, tests []ast.Node) bool {
	tested := 0
	for _, variable := range set.Lhs {
		if slices.ContainsFunc(tests, func(test ast.Node) bool { return mentions(test, variable) }) {
			tested++
		}
	}
	switch {
	case set.Tok != token.DEFINE && set.Tok != token.ASSIGN:
		return false
	case set.Tok == token.ASSIGN && len(set.Rhs) > 1: // several assignments in one statement
		return tested == len(set.Lhs)
	}
	return tested > 0
}

// mentions reports whether a variable occurs in an expression. A field of the same name is another variable.
func mentions(in ast.Node, variable ast.Expr) (found bool) {
	want := types.ExprString(variable)
	ast.Inspect(in, func(node ast.Node) bool {
		if e, ok := node.(ast.Expr); ok && types.ExprString(e) == want {
			found = true
		}
		if field, ok := node.(*ast.SelectorExpr); ok {
			found = found || mentions(field.X, variable)
			return false
		}
		return !found
	})
	return found
}

// goFiles returns the Go files of all modules in the repository.
func goFiles(t *testing.T) (names []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != root && strings.HasPrefix(d.Name(), "."):
			return filepath.SkipDir
		case filepath.Ext(name) == ".go":
			names = append(names, name)
		}
		return nil
	})
	require.NoError(t, err)
	require.NotEmpty(t, names)
	return names
}
