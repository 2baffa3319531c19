package layers_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
)

func TestImportingThePublicPackagesChangesNothingInAProgram(t *testing.T) {
	ostest.NeedGo(t)
	readImports(t) // so that go test repeats this test after a change
	listed, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, module+"/...").Output()
	require.NoError(t, err)
	var all []string
	for pkg := range strings.FieldsSeq(string(listed)) {
		if !isInternal(pkg) {
			all = append(all, pkg)
		}
	}
	require.Subset(t, all, []string{module, module + "/broker/grpcfront", module + "/backup/s3", module + "/rocketstoretest"})
	// Every program with gRPC has this page, and only its own build can leave that out; see docs/limits.md.
	want := strings.Replace(stateOfHost(t, nil), `/debug/requests: ""`, `/debug/requests: "/debug/requests"`, 1)
	require.Equal(t, want, stateOfHost(t, all))
}

// stateOfHost returns what testdata/host.go prints if its program also imports some packages.
func stateOfHost(t *testing.T, packages []string) string {
	t.Helper()
	host, err := os.ReadFile("testdata/host.go")
	require.NoError(t, err)
	imports := []byte("import (\n")
	for _, pkg := range packages {
		imports = fmt.Appendf(imports, "\t_ %q\n", pkg)
	}
	program := filepath.Join(t.TempDir(), "host.go")
	require.NoError(t, os.WriteFile(program, bytes.Replace(host, []byte("import (\n"), imports, 1), 0o600))
	state, err := exec.CommandContext(t.Context(), "go", "run", program).CombinedOutput()
	require.NoError(t, err, "%s", state)
	return string(state)
}
