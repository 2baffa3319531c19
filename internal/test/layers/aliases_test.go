package layers_test

import (
	"flag"
	"go/ast"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the fields and methods of aliases into their comments")

// aliasDecl matches an alias with the generated end of its comment.
var aliasDecl = regexp.MustCompile(`(?m)^(?://\n// Its (?:fields|methods):\n//\n(?://\t.*\n)+)*(type ([A-Z]\w*) = (\w+)\.(\w+)\n)`)

// withoutMethods lists the aliases whose methods are mostly for this module.
var withoutMethods = []string{"Client", "Deriver", "Object"}

// go doc shows nothing of a type in an internal package, so the comment of its public alias does.
func TestAliasesShowTheirFields(t *testing.T) {
	s := sources{t, map[string]*doc.Package{}, map[string]map[string]string{}, map[typeName][]typeName{}, new([]string)}
	files := map[string]string{}
	for _, c := range readImports(t) {
		target, ours := inModule(c.path)
		if c.test || !ours || !isInternal(target) {
			continue
		}
		if s.imports[c.pkg] == nil {
			s.imports[c.pkg] = map[string]string{}
		}
		s.imports[c.pkg][path.Base(target)] = target
		if isInternal(c.pkg) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, c.file))
		require.NoError(t, err)
		for _, m := range aliasDecl.FindAllStringSubmatch(string(text), -1) {
			of := (typeName{target, m[4]})
			if m[3] == path.Base(target) {
				files[c.file], s.aliases[of] = string(text), append(s.aliases[of], typeName{c.pkg, m[2]})
			}
		}
	}
	require.Contains(t, files, "inspect/finding.go")
	for file, text := range files {
		want := aliasDecl.ReplaceAllStringFunc(text, func(decl string) string {
			m, pkg := aliasDecl.FindStringSubmatch(decl), path.Dir(file)
			fields, methods := s.members(typeName{s.imports[pkg][m[3]], m[4]}, pkg)
			s.checkHiddenTypes(typeName{pkg, m[2]})
			if slices.Contains(withoutMethods, m[2]) {
				methods = ""
			}
			return commentBlock(t, "fields", "struct", fields) + commentBlock(t, "methods", "interface", methods) + m[1]
		})
		if want != text && *update {
			require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(want), 0o600))
		} else if want != text {
			t.Errorf("%s is out of date; run: go test ./internal/test/layers -run Aliases -update", file)
		}
	}
}

func isInternal(pkg string) bool { return strings.Contains("/"+pkg, "/internal/") }

type typeName struct{ pkg, name string }

type sources struct {
	t       *testing.T
	docs    map[string]*doc.Package
	imports map[string]map[string]string // the internal packages that each package imports, by their names
	aliases map[typeName][]typeName
	hidden  *[]string // the internal types without an alias in the fields that were listed last
}

// checkHiddenTypes demands that the comment of an alias explains each type of its fields that a user cannot look up.
func (s sources) checkHiddenTypes(alias typeName) {
	for _, name := range *s.hidden {
		prose, _, _ := strings.Cut(typeIn(readDoc(s.t, alias.pkg), alias.name).Doc, "Its fields:")
		if !slices.Contains(exportedName.FindAllString(prose, -1), name) {
			s.t.Errorf("%s: the comment of %s must say what the internal type %s is, and what sets it", alias.pkg, alias.name, name)
		}
	}
	*s.hidden = nil
}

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

// members returns the exported fields and methods of an internal type, as a user of the package home writes them.
func (s sources) members(of typeName, home string) (fields, methods string) {
	if of.pkg == "" {
		return "", ""
	}
	if s.docs[of.pkg] == nil {
		s.docs[of.pkg] = readDoc(s.t, of.pkg)
	}
	found := typeIn(s.docs[of.pkg], of.name)
	require.NotNil(s.t, found, of)
	switch x := found.Decl.Specs[0].(*ast.TypeSpec).Type.(type) {
	case *ast.SelectorExpr:
		return s.members(typeName{s.imports[of.pkg][types.ExprString(x.X)], x.Sel.Name}, home)
	case *ast.InterfaceType:
		return "", s.list(x.Methods.List, of.pkg, home, true)
	case *ast.StructType:
		fields = s.list(x.Fields.List, of.pkg, home, false)
	}
	var callable []*ast.Field
	for _, m := range found.Methods {
		if _, hidden := s.spell(m.Decl.Type, of.pkg, home); len(hidden) == 0 {
			callable = append(callable, &ast.Field{Names: []*ast.Ident{m.Decl.Name}, Type: m.Decl.Type})
		}
	}
	return fields, s.list(callable, of.pkg, home, true)
}

// list writes fields or methods with their comments.
func (s sources) list(members []*ast.Field, pkg, home string, methods bool) string {
	var b strings.Builder
	for _, f := range members {
		for line := range strings.Lines(f.Doc.Text()) {
			b.WriteString("// " + line)
		}
		var names []string
		for _, name := range f.Names {
			names = append(names, name.Name)
		}
		text, hidden := s.spell(f.Type, pkg, home)
		if methods {
			text = strings.TrimPrefix(text, "func")
		} else {
			*s.hidden = append(*s.hidden, hidden...)
		}
		if f.Comment != nil {
			text += " // " + strings.TrimSpace(f.Comment.Text())
		}
		b.WriteString(strings.Join(names, ", ") + " " + text + "\n")
	}
	return b.String()
}

var exportedName = regexp.MustCompile(`\b(?:(\w+)\.)?([A-Z]\w*)`)

// spell writes a type of pkg with the aliases of home. It also returns the internal types in it that have none.
func (s sources) spell(x ast.Expr, pkg, home string) (text string, hidden []string) {
	text = exportedName.ReplaceAllStringFunc(types.ExprString(x), func(name string) string {
		m := exportedName.FindStringSubmatch(name)
		of := typeName{pkg, m[2]}
		if m[1] != "" {
			of.pkg = s.imports[pkg][m[1]]
		}
		aliases := s.aliases[of]
		if i := slices.IndexFunc(aliases, func(a typeName) bool { return a.pkg == home }); i >= 0 {
			return aliases[i].name
		} else if len(aliases) > 0 {
			return path.Base(path.Join(module, aliases[0].pkg)) + "." + aliases[0].name
		}
		if of.pkg != "" {
			hidden = append(hidden, of.name)
		}
		return name
	})
	return text, hidden
}

// commentBlock formats the body of a struct or an interface as a part of a comment.
func commentBlock(t *testing.T, title, keyword, body string) string {
	t.Helper()
	if body == "" {
		return ""
	}
	text, err := format.Source([]byte("type _ " + keyword + " {\n" + body + "}"))
	require.NoError(t, err, body)
	lines := strings.Split(string(text), "\n")
	return "//\n// Its " + title + ":\n//\n//" + strings.Join(lines[1:len(lines)-1], "\n//") + "\n"
}
