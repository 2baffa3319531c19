package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/rocketstore/rocketstore"

// standard lists the packages that the manual uses without an import.
const standard = "context errors fmt io io/fs log log/slog os os/signal path/filepath runtime/debug syscall time"

// notOurs lists the words in backquotes that only look like our names: those of other projects, RocketMQ's rights, and samples.
const notOurs = `pubsub.Topic driver.Topic NotFound Dockerfile  Allow Create Deny Sub  Orders Kitchen shop.Order properties.NAME`

// given declares what a fragment or a span may use without declaring it.
const given = `var (
	ctx        context.Context
	store      *rocketstore.Store
	q          *workqueue.Queue
	job        *workqueue.Job
	m          *message.Message
	messages   []*message.Message
	body       []byte
	dir        string
	invoiceFor func(commitlog.Record) []byte
)
`

// api is the public API. It is read from source and without function bodies, so nothing needs to be built.
type api struct {
	root   string
	set    *token.FileSet
	loaded map[string]*types.Package
	paths  []string          // of the public packages and programs
	byName map[string]string // the import paths of the public and the standard packages
	// objects holds what a name can begin with: the exported names of all public packages with their fields and methods, and
	// the given variables.
	objects map[string][]types.Object
}

func loadAPI(t *testing.T, root string) *api {
	t.Helper()
	a := &api{
		root: root, set: token.NewFileSet(), loaded: map[string]*types.Package{"unsafe": types.Unsafe}, byName: map[string]string{},
		objects: map[string][]types.Object{},
	}
	for p := range strings.FieldsSeq(standard) {
		a.byName[path.Base(p)] = p
	}
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		hidden := dir != "." && d.Name()[0] == '.'
		if hidden || slices.Contains([]string{"internal", "testdata", "interop"}, d.Name()) {
			return fs.SkipDir
		}
		a.addFolder(t, dir)
		return nil
	}))
	scope, errs := a.check(map[string]string{"given": a.withImports(given)})
	require.Empty(t, errs)
	for _, name := range scope.Names() {
		a.objects[name] = []types.Object{scope.Lookup(name)}
	}
	return a
}

func (a *api) addFolder(t *testing.T, dir string) {
	t.Helper()
	folder, err := build.ImportDir(filepath.Join(a.root, dir), 0)
	if err != nil || len(folder.GoFiles) == 0 {
		return
	}
	full := path.Join(module, dir)
	a.paths = append(a.paths, full)
	if folder.IsCommand() || strings.HasPrefix(dir, "examples/") {
		return
	}
	p, err := a.Import(full)
	require.NoError(t, err)
	a.byName[p.Name()] = full
	for _, name := range p.Scope().Names() {
		a.add(p.Scope().Lookup(name))
	}
}

// add records an exported name, and the fields and methods of a type.
func (a *api) add(o types.Object) {
	if !o.Exported() {
		return
	}
	a.objects[o.Name()] = append(a.objects[o.Name()], o)
	if _, isType := o.(*types.TypeName); !isType {
		return
	}
	for _, receiver := range []types.Type{o.Type(), types.NewPointer(o.Type())} {
		for method := range types.NewMethodSet(receiver).Methods() {
			a.add(method.Obj())
		}
	}
	if s, ok := o.Type().Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			a.add(field)
		}
	}
}

var errOtherModule = errors.New("a package of another module")

// Import implements types.Importer for this module and the standard library. The compiler checks their source, so errors
// in it are ignored: they come from the other modules, which are left out.
func (a *api) Import(name string) (*types.Package, error) {
	if p := a.loaded[name]; p != nil {
		return p, nil
	}
	from := build.Default
	from.CgoEnabled = false
	dir := filepath.Join(from.GOROOT, "src", name)
	first, _, _ := strings.Cut(name, "/")
	if rest, ours := strings.CutPrefix(name, module); ours {
		dir = filepath.Join(a.root, rest)
	} else if strings.Contains(first, ".") {
		return nil, errOtherModule
	}
	folder, err := from.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, file := range folder.GoFiles {
		f, err := parser.ParseFile(a.set, filepath.Join(dir, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	config := types.Config{Importer: a, IgnoreFuncBodies: true, Error: func(error) {}}
	a.loaded[name], _ = config.Check(name, a.set, files, nil)
	return a.loaded[name], nil
}

// check type-checks the files of one package, by name. It lets values go unused, because a fragment often ends early.
func (a *api) check(sources map[string]string) (scope *types.Scope, errs []string) {
	var files []*ast.File
	for name, source := range sources {
		f, err := parser.ParseFile(a.set, "./"+path.Base(name), source, parser.SkipObjectResolution)
		if err != nil {
			return nil, []string{err.Error()}
		}
		files = append(files, f)
	}
	config := types.Config{Importer: a, Error: func(err error) {
		text := err.Error()
		if !strings.HasSuffix(text, " is not used") && !strings.Contains(text, "and not used") && !strings.Contains(text, errOtherModule.Error()) {
			errs = append(errs, text)
		}
	}}
	p, _ := config.Check("main", a.set, files, nil)
	return p.Scope(), errs
}

// withImports turns declarations into a file that imports the packages which they name.
func (a *api) withImports(code string) string {
	var head strings.Builder
	head.WriteString("package main\n")
	for name, full := range a.byName {
		if strings.Contains(code, name+".") {
			fmt.Fprintf(&head, "import %q\n", full)
		}
	}
	return head.String() + code
}

// checkExamples type-checks the programs in examples/, and keeps their source and that of the Example functions.
func (m *manualCheck) checkExamples(t *testing.T, files fs.FS) {
	t.Helper()
	for _, dir := range glob(t, files, "examples/*") {
		sources := map[string]string{}
		for _, name := range glob(t, files, dir+"/*.go") {
			if !strings.HasSuffix(name, "_test.go") {
				sources[name] = "//line " + name + ":1\n" + readFrom(t, files, name)
				m.examples += sources[name]
			}
		}
		m.checkSources(sources)
	}
	for _, name := range glob(t, files, "*/example*_test.go") {
		m.examples += readFrom(t, files, name)
	}
}

func (m *manualCheck) checkSources(sources map[string]string) {
	_, errs := m.api.check(sources)
	m.problems = append(m.problems, errs...)
}

// checkBlocks type-checks the Go code of a page. A program stands alone. Statements become the body of a function that
// returns an error. The page's functions form one package, and each must be copied from an example, because those also run.
func (m *manualCheck) checkBlocks(blocks []excerpt) {
	functions := map[string]string{}
	for _, e := range blocks {
		m.seen["block"]++
		code := "\n//line " + e.place + "\n" + e.text
		switch {
		case strings.HasPrefix(e.text, "package "):
			m.checkSources(map[string]string{e.place: code})
		case strings.HasPrefix(e.text, "func "):
			functions[e.place] = m.api.withImports(code)
			if !strings.Contains(m.examples, e.text) {
				m.report(e, "no example has this code")
			}
		default:
			m.checkSources(map[string]string{e.place: m.api.withImports(given + "func _() error {" + code + "return nil\n}\n")})
		}
	}
	m.checkSources(functions)
}

var (
	// qualifiedName matches pkg.Name, Type.Member and variable.Member, with further members.
	qualifiedName = regexp.MustCompile(`(?:^|[^\w./$-])([A-Za-z]\w*(?:\.[A-Z][A-Za-z0-9]*)+)\b`)
	// bareName matches a span that is one name in Go's spelling, or a call of it.
	bareName = regexp.MustCompile(`^([A-Z]+[a-z][A-Za-z0-9]*)(\(.*\))?$`)
)

// checkNames checks the Go names in a span. The reference pages describe RocketMQ, so their bare names may be Java's.
func (m *manualCheck) checkNames(e excerpt, inReference bool) {
	for _, found := range qualifiedName.FindAllStringSubmatch(e.text, -1) {
		m.seen["name"]++
		if !m.api.has(strings.Split(found[1], ".")) {
			m.report(e, "the public API has no %s", found[1])
		}
	}
	found := bareName.FindStringSubmatch(e.text)
	if found == nil || inReference {
		return
	}
	m.seen["name"]++
	if !m.api.has(found[1:2]) {
		m.report(e, "the public API has no %s", found[1])
	}
}

// has reports whether a chain of names leads somewhere. Without a package, its first name may be from any.
func (a *api) has(chain []string) bool {
	if slices.Contains(strings.Fields(notOurs), strings.Join(chain, ".")) {
		return true
	}
	starts := a.objects[chain[0]]
	if full, isPackage := a.byName[chain[0]]; isPackage {
		p, err := a.Import(full)
		if err != nil {
			return false
		}
		starts, chain = []types.Object{p.Scope().Lookup(chain[1])}, chain[1:]
	}
	return slices.ContainsFunc(starts, func(o types.Object) bool {
		for _, member := range chain[1:] {
			if o != nil {
				o, _, _ = types.LookupFieldOrMethod(o.Type(), true, nil, member)
			}
		}
		return o != nil
	})
}
