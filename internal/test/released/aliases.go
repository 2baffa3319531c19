package released

import (
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
)

// keepTheirNames holds the packages whose types testdata/api.txt lists under their internal names.
var keepTheirNames = []string{"internal/client", "internal/remoting"}

// moved gives internal packages the paths that they have in testdata/api.txt. No caller can name either path.
var moved = strings.NewReplacer(
	"internal/state/catalog", "internal/catalog",
	"internal/format/tiered", "internal/tiered",
	"internal/tool/archived", "internal/beyond",
)

// qualified matches a name with its package in the text of a type.
var qualified = regexp.MustCompile(`[\w./-]+\.\w+`)

// spelling writes types as callers know them. They know a type of an internal package by its public alias,
// so a type may move into such a package, or from one to another.
type spelling struct {
	module  string
	aliases map[string][]types.Object   // by the full name of the internal type
	homes   map[string][]*types.Package // by the path of an internal package: who has aliases of its types
}

// newSpelling collects the aliases that the public packages of a module declare.
func newSpelling(module string, public []*types.Package) spelling {
	s := spelling{module: module, aliases: make(map[string][]types.Object), homes: make(map[string][]*types.Package)}
	for _, pkg := range public {
		for _, name := range pkg.Scope().Names() {
			alias, ok := pkg.Scope().Lookup(name).(*types.TypeName)
			if !ok || !alias.Exported() {
				continue
			}
			named := internalType(alias.Type())
			if named == nil || slices.Contains(keepTheirNames, strings.TrimPrefix(named.Obj().Pkg().Path(), module+"/")) {
				continue
			}
			from := s.path(named.Obj().Pkg())
			full := from + "." + named.Obj().Name()
			s.homes[from] = append(s.homes[from], pkg)
			s.aliases[full] = append(s.aliases[full], alias)
		}
	}
	return s
}

// path returns the import path of a package, without what precedes the module's last element.
func (s spelling) path(pkg *types.Package) string {
	return moved.Replace(strings.TrimPrefix(pkg.Path(), path.Dir(s.module)+"/"))
}

// text writes a type as a declaration in pkg would. Of several aliases it takes the one in pkg, or else the first.
// An internal type without an alias counts as a type of pkg, if pkg has aliases of its neighbours.
func (s spelling) text(t types.Type, pkg *types.Package) string {
	return qualified.ReplaceAllStringFunc(types.TypeString(t, s.path), func(match string) string {
		name := strings.TrimPrefix(match, "...")
		dots := match[:len(match)-len(name)]
		if aliases := s.aliases[name]; aliases != nil {
			alias := aliases[max(0, slices.IndexFunc(aliases, func(o types.Object) bool { return o.Pkg() == pkg }))]
			name = s.path(alias.Pkg()) + "." + alias.Name()
		} else if dot := strings.LastIndexByte(name, '.'); dot >= 0 && slices.Contains(s.homes[name[:dot]], pkg) {
			name = name[dot+1:]
		}
		return dots + strings.TrimPrefix(name, s.path(pkg)+".")
	})
}

// internalType returns the type of an internal package that t stands for, or nil.
func internalType(t types.Type) *types.Named {
	named, ok := types.Unalias(t).(*types.Named)
	if !ok || named.Obj().Pkg() == nil || !strings.Contains(named.Obj().Pkg().Path()+"/", "/internal/") {
		return nil
	}
	return named
}
