package layers_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
)

func rootSources(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, names)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
}

func TestTheRootCompilesOnlyFourOutsideModules(t *testing.T) {
	ostest.NeedGo(t)
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", module).Output()
	require.NoError(t, err)
	modules := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	require.ElementsMatch(t, []string{module, "github.com/edsrzf/mmap-go", "golang.org/x/sys", "github.com/google/btree", "github.com/cespare/xxhash/v2"}, modules)
}

// Machinery belongs into internal/assembly, so that go doc shows a newcomer what to call.
func TestTheRootStaysSmall(t *testing.T) {
	require.LessOrEqual(t, len(rootSources(t)), 20)
	require.LessOrEqual(t, len(typeIn(readDoc(t, "."), "Store").Methods), 55)
}
