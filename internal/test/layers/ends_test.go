package layers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Package ownfile has the codec of the saved ends. Only ends.Table may use it.
func TestOnlyTheTableReadsAndWritesTheSavedEnds(t *testing.T) {
	for _, name := range goFiles(t) {
		name = filepath.ToSlash(name)
		owner := strings.HasSuffix(name, "internal/state/ends/table.go") || strings.HasSuffix(name, "ownfile/ends.go")
		if owner || strings.HasSuffix(name, "_test.go") || strings.Contains(name, "internal/test/") {
			continue
		}
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, call := range []string{"LoadIdleQueues(", "SaveIdleQueues(", "ownfile.IdleKey("} {
			if strings.Contains(string(source), call) {
				t.Errorf("%s uses %s; use ends.Table", name, call)
			}
		}
	}
}
