package layers_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const formatPackages = "mappedfile commitlog consumequeue index txstate redolog recovery"

func TestThePackageCommentNamesEachCurrentMethodOnce(t *testing.T) {
	p := readDoc(t, ".")
	var current, named []string
	for _, m := range typeIn(p, "Store").Methods {
		if _, advice, old := strings.Cut(m.Doc, "\n\nDeprecated: "); old {
			require.Contains(t, advice, "[Store.", "%s names no successor", m.Name)
		} else {
			current = append(current, m.Name)
		}
	}
	for _, m := range regexp.MustCompile(`\[Store\.(\w+)]`).FindAllStringSubmatch(p.Doc, -1) {
		named = append(named, m[1])
	}
	require.ElementsMatch(t, current, named)
}

func TestFormatPackagesOpenWithTheirLayoutAndHaveAnExample(t *testing.T) {
	table := regexp.MustCompile(`\t(offset|position) +size.*\n(\t.*\n)+`)
	codecs := map[string]string{"commitlog": "Record", "consumequeue": "Unit", "index": "Header Entry", "txstate": "Record", "redolog": "Unit"}
	for pkg := range strings.FieldsSeq(formatPackages) {
		p := readDoc(t, pkg)
		_, rest, _ := strings.Cut(p.Doc, "\n\n")
		layout, _, _ := strings.Cut(rest, "\n# ")
		require.True(t, strings.HasPrefix(layout, "# Layout\n"), pkg)
		require.Regexp(t, table, layout, pkg)
		for name := range strings.FieldsSeq(codecs[pkg]) {
			own := table.FindString(typeIn(p, name).Doc)
			require.NotEmpty(t, own, "%s.%s", pkg, name)
			require.Contains(t, layout, own, "%s.%s has another table", pkg, name)
		}
		require.True(t, slices.ContainsFunc(p.Examples, func(e *doc.Example) bool { return e.Output != "" }), "%s needs func Example", pkg)
	}
}

func TestTheExampleOfLayersUsesEachFormatPackageAndNoStore(t *testing.T) {
	imports := readDoc(t, "examples/layers").Imports
	require.NotContains(t, imports, module)
	for pkg := range strings.FieldsSeq(formatPackages) {
		require.Contains(t, imports, module+"/"+pkg)
	}
}

func isInternal(pkg string) bool { return strings.Contains("/"+pkg, "/internal/") }

// readDoc returns what go doc shows of a package.
func readDoc(t *testing.T, pkg string) *doc.Package {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, pkg, "*.go"))
	require.NoError(t, err)
	set, files := token.NewFileSet(), []*ast.File{}
	for _, name := range names {
		f, err := parser.ParseFile(set, name, nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, f)
	}
	p, err := doc.NewFromFiles(set, files, path.Join(module, pkg))
	require.NoError(t, err)
	return p
}

func typeIn(p *doc.Package, name string) *doc.Type {
	if i := slices.IndexFunc(p.Types, func(t *doc.Type) bool { return t.Name == name }); i >= 0 {
		return p.Types[i]
	}
	return nil
}
