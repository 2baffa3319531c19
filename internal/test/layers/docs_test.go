package layers_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// kindName matches the definition of a kind of warning, notice or refusal.
var kindName = regexp.MustCompile(`(?m)^\t[A-Z]\w+\s+= "([^"]+)"|^const BackupUsed = "([^"]+)"`)

func TestRecoveryDocNamesEveryKind(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join(root, "docs", "tools", "recovery.md"))
	require.NoError(t, err)
	named := 0
	for _, file := range []string{"internal/text/kinds/kinds.go", "mappedfile/notice.go", "config/load.go"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		for _, m := range kindName.FindAllStringSubmatch(string(text), -1) {
			named++
			// In a table's first column, alone or in a list.
			row := regexp.MustCompile(`(?m)^\| ([^|]+, )?` + regexp.QuoteMeta(m[1]+m[2]) + `(, [^|]+)? \|`)
			if !row.Match(doc) {
				t.Errorf("docs/tools/recovery.md has no row for the kind %q of %s", m[1]+m[2], file)
			}
		}
	}
	require.Greater(t, named, 25)
}
