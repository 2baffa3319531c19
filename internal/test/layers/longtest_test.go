package layers_test

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const longtestPath = module + "/internal/test/longtest"

var (
	testName = regexp.MustCompile(`^(Test|Fuzz)([^a-z]|$)`)
	longCall = regexp.MustCompile(`^longtest\.(Only|Size)$`)
)

func TestTheLongStageFindsEveryLongTest(t *testing.T) {
	ci := build.Default
	ci.GOOS, ci.GOARCH = "linux", "amd64"
	clauses := readImports(t)
	for _, c := range clauses {
		if c.path != longtestPath {
			continue
		}
		name := filepath.Join(root, c.file)
		built, err := ci.MatchFile(filepath.Split(name))
		require.NoError(t, err)
		require.True(t, built && c.test, "%s: the stage long searches only test files that Linux builds without a tag", c.file)
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		require.False(t, hidesLongTest(f), "%s: call longtest.Only and longtest.Size by these names, in the Test function itself", c.file)
	}
}

func TestHiddenLongTestsAreFound(t *testing.T) {
	// CALL keeps the search of the stage long from finding this test.
	for source, hidden := range map[string]bool{
		`func TestA(t *T) { CALL(t) }`:                           false,
		`func TestA(t *T) { CALL[int64](1, 2) }`:                 false,
		`func TestA(t *T) { t.Run("", func(t *T) { CALL(t) }) }`: false,
		`func helper(t *T) { longtest.SkipUnderRace(t) }`:        false,
		`func helper(t *T) { CALL(t) }`:                          true,
		`func (s suite) TestA(t *T) { CALL(t) }`:                 true,
		`func TestMain(m *M) { n = CALL(1, 2) }`:                 true,
		`func TestA(t *T) { f := CALL; f(t) }`:                   true,
		`var n = CALL(1, 2)`:                                     true,
		`import long "` + longtestPath + `"`:                     true,
	} {
		for _, call := range []string{"longtest.Only", "longtest.Size"} {
			f, err := parser.ParseFile(token.NewFileSet(), "", "package p;"+strings.ReplaceAll(source, "CALL", call), 0)
			require.NoError(t, err)
			require.Equal(t, hidden, hidesLongTest(f), source)
		}
	}
}

// hidesLongTest reports whether a file uses longtest in a way that long_tests in .ci/run cannot assign to a test.
func hidesLongTest(f *ast.File) bool {
	for _, spec := range f.Imports {
		if spec.Name != nil && spec.Path.Value == strconv.Quote(longtestPath) {
			return true
		}
	}
	for _, decl := range f.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		inTest := ok && fn.Recv == nil && testName.MatchString(fn.Name.Name) && fn.Name.Name != "TestMain"
		var called ast.Expr // a call is visited just before its function
		for node := range ast.Preorder(decl) {
			switch n := node.(type) {
			case *ast.CallExpr:
				called = n.Fun
			case *ast.IndexExpr:
				called = n.X
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && longCall.MatchString(x.Name+"."+n.Sel.Name) && (!inTest || called != n) {
					return true
				}
			}
		}
	}
	return false
}
