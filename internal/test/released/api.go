package released

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// API lists the exported names of all packages of a module that other modules can import, one line each. The module lies in
// root and is named module. Function bodies and packages of other modules are not looked at.
func API(root, module string) ([]string, error) {
	std, err := standard()
	if err != nil {
		return nil, err
	}
	l := &loader{root: root, module: module, standard: std, packages: make(map[string]*types.Package)}
	dirs, err := publicDirs(root)
	if err != nil {
		return nil, err
	}
	var public []*types.Package
	for _, dir := range dirs {
		pkg, err := l.Import(path.Join(module, dir))
		if errors.As(err, new(*build.NoGoError)) || err == nil && pkg.Name() == "main" {
			continue
		}
		if err != nil {
			return nil, err
		}
		public = append(public, pkg)
	}
	var lines []string
	spell := newSpelling(module, public)
	for _, pkg := range public {
		lines = append(lines, exported(pkg, spell)...)
	}
	slices.Sort(lines)
	return lines, nil
}

// standard reads the standard library from the compiler's output, which is much quicker than its sources. It knows the
// packages that this module depends on.
var standard = sync.OnceValues(func() (types.Importer, error) {
	list := func(args ...string) ([]string, error) {
		out, err := exec.Command("go", append([]string{"list", "-e"}, args...)...).Output()
		return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), err
	}
	lines, err := list("-deps", "-f", "{{if .Standard}}{{.ImportPath}}{{end}}", "work")
	if err == nil {
		lines, err = list(append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, lines...)...)
	}
	if err != nil {
		return nil, fmt.Errorf("find the standard library: %w", err)
	}
	files := map[string]string{}
	for _, line := range lines {
		name, file, _ := strings.Cut(line, " ")
		files[name] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) { return os.Open(files[name]) }), nil
})

// publicDirs lists the folders of a module whose packages others can import.
func publicDirs(root string) (dirs []string, err error) {
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		base := d.Name()
		if name != root {
			_, err := os.Stat(filepath.Join(name, "go.mod"))
			if err == nil || base == "internal" || base == "testdata" || base[0] == '.' || base[0] == '_' {
				return filepath.SkipDir
			}
		}
		rel, err := filepath.Rel(root, name)
		dirs = append(dirs, filepath.ToSlash(rel))
		return err
	})
	return dirs, err
}

// loader type-checks the module's packages from their sources.
type loader struct {
	root, module string
	standard     types.Importer
	packages     map[string]*types.Package
}

// Import implements [types.Importer].
func (l *loader) Import(name string) (*types.Package, error) {
	if pkg := l.packages[name]; pkg != nil {
		return pkg, nil
	}
	dir, inside := strings.CutPrefix(name+"/", l.module+"/")
	if !inside {
		if first, _, _ := strings.Cut(name, "/"); !strings.Contains(first, ".") {
			return l.standard.Import(name)
		}
		// The public packages show no type of another module.
		pkg := types.NewPackage(name, path.Base(name))
		pkg.MarkComplete()
		return pkg, nil
	}
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.CgoEnabled = "linux", "amd64", false // the same list everywhere
	p, err := linux.ImportDir(filepath.Join(l.root, filepath.FromSlash(dir)), 0)
	if err != nil {
		return nil, err
	}
	files, sources := token.NewFileSet(), []*ast.File(nil)
	for _, file := range p.GoFiles {
		f, err := parser.ParseFile(files, filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		sources = append(sources, f)
	}
	// Errors come from the packages of other modules, which are empty here. What they leave unknown shows as "invalid type".
	config := types.Config{IgnoreFuncBodies: true, FakeImportC: true, Importer: l, Error: func(error) {}}
	pkg, _ := config.Check(name, files, sources, nil)
	l.packages[name] = pkg
	return pkg, nil
}

// exported lists the exported names of a package of the module.
func exported(pkg *types.Package, spell spelling) (lines []string) {
	text := func(t types.Type) string { return spell.text(unnamed(t), pkg) }
	add := func(kind, name, value string) {
		lines = append(lines, fmt.Sprintf("%s %s %s%s%s", spell.path(pkg), kind, name, separator, value))
	}
	for _, name := range pkg.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		switch o := pkg.Scope().Lookup(name).(type) {
		case *types.Const:
			add("const", name, text(o.Type())+" = "+o.Val().ExactString())
		case *types.Var:
			add("var", name, text(o.Type()))
		case *types.Func:
			add("func", name, parameters(o.Signature().TypeParams(), text)+text(o.Type()))
		case *types.TypeName:
			if types.Comparable(o.Type()) { // even an unexported field can end that
				add("comparable", name, "yes")
			}
			// An alias of an internal type makes the fields and methods of that type public.
			named, _ := types.Unalias(o.Type()).(*types.Named)
			if o.IsAlias() && internalType(o.Type()) == nil {
				add("type", name, "= "+text(types.Unalias(o.Type())))
				continue
			}
			add("type", name, parameters(named.TypeParams(), text)+shape(named.Underlying(), text))
			fields(named.Underlying(), func(field *types.Var, tag string) {
				add("field", name+"."+field.Name(), strings.TrimSpace(text(field.Type())+" "+tag))
			})
			methods(named, func(receiver string, m *types.Func) {
				add("method", name+"."+m.Name(), receiver+text(m.Type()))
			})
		}
	}
	return lines
}

// parameters is the text of the type parameters of a type or function.
func parameters(list *types.TypeParamList, text func(types.Type) string) string {
	var b strings.Builder
	for p := range list.TypeParams() {
		fmt.Fprintf(&b, "[%s %s] ", p, text(p.Constraint()))
	}
	return b.String()
}

// shape is what callers rely on in the definition of a type, besides its fields and methods. New fields may come. So may
// new methods, but not in an interface that callers can implement: their types would no longer fit.
func shape(t types.Type, text func(types.Type) string) string {
	switch t := t.(type) {
	case *types.Struct:
		return "struct"
	case *types.Interface:
		var names []string
		for m := range t.Methods() {
			if !m.Exported() {
				return "interface of this package"
			}
			names = append(names, m.Name())
		}
		return "interface of " + strings.Join(names, ", ")
	}
	return text(t)
}

// fields yields the exported fields of a struct, also those that an embedded unexported struct brings.
func fields(t types.Type, yield func(field *types.Var, tag string)) {
	s, ok := t.(*types.Struct)
	if !ok {
		return
	}
	for i := range s.NumFields() {
		f := s.Field(i)
		if f.Exported() {
			yield(f, s.Tag(i))
		} else if f.Embedded() {
			inner := f.Type()
			if p, ok := inner.(*types.Pointer); ok {
				inner = p.Elem()
			}
			fields(inner.Underlying(), yield)
		}
	}
}

// methods yields the exported methods of a type, and "pointer " for those that only a pointer has.
func methods(t *types.Named, yield func(receiver string, m *types.Func)) {
	values, all := types.NewMethodSet(t), types.NewMethodSet(types.NewPointer(t))
	if types.IsInterface(t) {
		all = values
	}
	for selection := range all.Methods() {
		m := selection.Obj().(*types.Func)
		if !m.Exported() {
			continue
		}
		receiver := "pointer "
		if values.Lookup(m.Pkg(), m.Name()) != nil {
			receiver = ""
		}
		yield(receiver, m)
	}
}

// unnamed removes the names of a function's parameters and results, which callers do not depend on.
func unnamed(t types.Type) types.Type {
	s, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	strip := func(tuple *types.Tuple) *types.Tuple {
		var list []*types.Var
		for v := range tuple.Variables() {
			list = append(list, types.NewParam(token.NoPos, v.Pkg(), "", unnamed(v.Type())))
		}
		return types.NewTuple(list...)
	}
	return types.NewSignatureType(nil, nil, nil, strip(s.Params()), strip(s.Results()), s.Variadic())
}
