package contexts_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachMethodWithAContextHasARow(t *testing.T) {
	var methods []string
	for _, dir := range []string{".", "workqueue", "producer", "consumer", "replicated", "backup"} {
		methods = append(methods, methodsWithContext(t, dir)...)
	}
	for _, name := range methodsWithContext(t, "broker") {
		if strings.HasSuffix(name, ".Shutdown") {
			methods = append(methods, name)
		}
	}
	methods = append(methods, "trace.Dispatcher.Start", "trace.Dispatcher.Shutdown") // of producer.NewDispatcher
	// Those that replication and the verbs of a backup rely on have rows too.
	internal := slices.Concat(methodsWithContext(t, "internal/assembly"), methodsWithContext(t, "internal/tool/backups"), methodsWithContext(t, "internal/consensus"))
	var named []string
	for _, r := range allRows() {
		name, _, _ := strings.Cut(r.name, " ")
		named = append(named, name)
		if !slices.Contains(methods, name) && !slices.Contains(internal, name) {
			t.Errorf("the row %q names no exported method or function with a context", r.name)
		}
	}
	for _, name := range methods {
		if !slices.Contains(named, name) {
			t.Errorf("%s takes a context, but has no row", name)
		}
	}
}

// methodsWithContext returns the exported methods and functions of a package that take a context, named as in a row.
func methodsWithContext(t *testing.T, dir string) (names []string) {
	files, err := filepath.Glob(filepath.Join("..", "..", "..", dir, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, files, dir)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || !slices.ContainsFunc(fn.Type.Params.List, isContext) {
				continue
			}
			path := pathOf(fn)
			if !slices.ContainsFunc(path, func(name string) bool { return !token.IsExported(name) }) {
				names = append(names, f.Name.Name+"."+strings.Join(path, "."))
			}
		}
	}
	return names
}

func isContext(param *ast.Field) bool { return types.ExprString(param.Type) == "context.Context" }

// pathOf returns the name of a function, after that of its receiver's type.
func pathOf(fn *ast.FuncDecl) []string {
	if fn.Recv == nil {
		return []string{fn.Name.Name}
	}
	receiver := types.ExprString(fn.Recv.List[0].Type)
	return []string{strings.TrimPrefix(receiver, "*"), fn.Name.Name}
}
