package layers_test

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// layers lists the folders of each layer, from the bottom up. A package imports only its own layer and those before it. Tests may
// import any. "." is the root package; any other name includes the packages beneath it.
var layers = []string{
	"internal/sys internal/format/layout",
	"internal/text message dialect trace network",
	"mappedfile config",
	"internal/format commitlog consumequeue index txstate redolog timerlog compactlog",
	"internal/state recovery",
	"internal/engine",
	"internal/service",
	"internal/assembly",
	". workqueue",
	"internal/wire internal/remoting internal/client producer consumer namesrv",
	"internal/tool internal/forensics inspect report internal/bench bench internal/backup backup",
	"replica replicated internal/consensus broker rocketstoretest",
	"storectl examples",
	"internal/test",
}

// apart lists packages of one layer that do not import each other.
var apart = []string{
	"commitlog consumequeue index txstate redolog timerlog",
	"storectl/internal/verbs/find storectl/internal/verbs/fix storectl/internal/verbs/look storectl/internal/verbs/operate storectl/internal/verbs/take",
}

// libraries says which folders may import each library. "_test" stands for all test files.
var libraries = map[string]string{
	"github.com/edsrzf/mmap-go":           "mappedfile/internal/osfs",
	"golang.org/x/sys":                    "mappedfile/internal/osfs internal/sys internal/text/shell internal/consensus internal/bench bench internal/test _test",
	"github.com/google/btree":             "internal consumequeue txstate",
	"github.com/cespare/xxhash/v2":        "internal index recovery _test",
	"github.com/klauspost/compress":       "internal/format internal/tool producer broker _test",
	"github.com/pierrec/lz4/v4":           "internal/format producer _test",
	"github.com/dustin/go-humanize":       "internal/bench",
	"golang.org/x/text":                   "internal/tool internal/text/textfile",
	"github.com/expr-lang/expr":           "internal/tool",
	"github.com/hashicorp":                "internal/consensus",
	"github.com/minio/minio-go/v7":        "backup/s3",
	"gopkg.in/ini.v1":                     "backup/s3",
	"github.com/mattn/go-shellwords":      "backup/s3",
	"github.com/johannesboyne/gofakes3":   "_test",
	"google.golang.org/grpc":              "broker/grpcfront broker/internal/messaging",
	"google.golang.org/protobuf":          "broker/grpcfront broker/internal/messaging internal/tool",
	"go.yaml.in/yaml/v3":                  "broker/internal/acl _test",
	"golang.org/x/crypto/x509roots":       "storectl",
	"github.com/spf13":                    "storectl",
	"github.com/prometheus/client_golang": "storectl",
	"github.com/schollz/progressbar/v3":   "storectl",
	"github.com/stretchr/testify":         "internal/test _test",
	"github.com/anishathalye/porcupine":   "internal/test",
	"github.com/rogpeppe/go-internal":     "_test",
	"pgregory.net/rapid":                  "_test",
}

func TestImportsPointDownwardsOnly(t *testing.T) {
	for _, c := range readImports(t) {
		if err := check(c); err != nil {
			t.Errorf("%s imports %s: %v", c.file, c.path, err)
		}
	}
}

func TestPackagesDoNotBringAlongWhatTheirUsersNeverAskedFor(t *testing.T) {
	imports := map[string][]string{}
	for _, c := range readImports(t) {
		target, _ := inModule(c.path)
		if !c.test {
			imports[c.pkg] = append(imports[c.pkg], target)
		}
	}
	const tools = "internal/forensics internal/tool inspect report"
	for pkg, unwanted := range map[string]string{
		"inspect":                  ". internal/assembly internal/service internal/remoting",
		"internal/forensics/check": ". internal/service internal/remoting",
		"internal/tool/repair":     ".",
		"internal/tool/convert":    ".",
		"backup":                   tools,
		"backup/s3":                tools,
		"broker":                   tools + " google.golang.org/grpc",
		"replicated":               tools,
		"producer":                 "commitlog",
		"consumer":                 "commitlog",
		"namesrv":                  "commitlog",
		"rocketstoretest":          "google.golang.org/grpc internal/forensics",
	} {
		reached := []string{pkg}
		for i := 0; i < len(reached); i++ {
			for _, next := range imports[reached[i]] {
				require.False(t, within(next, unwanted), "%s reaches %s through %s", pkg, next, reached[i])
				if !slices.Contains(reached, next) {
					reached = append(reached, next)
				}
			}
		}
		require.Contains(t, reached, "message", pkg)
	}
}

// The tour is the README's first command. With gRPC, raft or an S3 client it would compile for minutes.
func TestTheStoreAndTheTourCompileOnlyTheEngineAndItsStorageLibraries(t *testing.T) {
	const allowed = "github.com/edsrzf/mmap-go golang.org/x/sys github.com/google/btree github.com/cespare/xxhash/v2"
	all, reached := readImports(t), []string{".", "examples/tour"}
	for i := 0; i < len(reached); i++ {
		for _, c := range all {
			if c.pkg != reached[i] || c.test {
				continue
			}
			first, _, _ := strings.Cut(c.path, "/")
			if target, ours := inModule(c.path); !ours {
				require.True(t, !strings.Contains(first, ".") || within(c.path, allowed), "%s imports %s", c.file, c.path)
			} else if !slices.Contains(reached, target) {
				require.LessOrEqual(t, layerOf(target), layerOf("."), "%s imports %s", c.file, c.path)
				reached = append(reached, target)
			}
		}
	}
	require.Contains(t, reached, "internal/service/offsite")
	require.Contains(t, readDoc(t, "examples/tour").Imports, module)
}

func TestForbiddenImportsAreFound(t *testing.T) {
	for _, tt := range []struct{ file, path, want string }{
		{"commitlog/a.go", module + "/message", ""},
		{"message/a.go", "net/netip", ""},
		{"commitlog/a.go", module + "/consumequeue", "stay apart"},
		{"internal/service/timer/a.go", module, "higher layer"},
		{"storectl/internal/stores/a.go", module, ""},
		{"storectl/internal/verbs/find/a.go", module + "/storectl/internal/verbs/look", "stay apart"},
		{"storectl/a.go", module + "/internal/remoting", "protocol"},
		{"broker/internal/core/a.go", module + "/internal/remoting", "protocol"},
		{"examples/eventlog/a.go", module + "/internal/sys/wait", "public"},
		{"recovery/a.go", "golang.org/x/sys/unix", "library"},
		{"mappedfile/internal/osfs/a.go", "golang.org/x/sys/unix", ""},
		{"mappedfile/internal/osfs/a.go", "golang.org/x/system", "library"},
		{"storectl/a.go", module + "/internal/test/golden", "higher layer"},
		{"message/a_test.go", module + "/internal/test/golden", ""},
		{"message/a.go", "github.com/stretchr/testify/require", "library"},
		{"message/a_test.go", "github.com/stretchr/testify/require", ""},
		{"message/a_test.go", "example.org/other", "library"},
		{"storectl/a.go", module + "/interop", "no layer"},
		{"internal/loose/a.go", "fmt", "no layer"},
	} {
		err := check(imported{path.Dir(tt.file), tt.file, tt.path, strings.HasSuffix(tt.file, "_test.go")})
		if tt.want == "" {
			require.NoError(t, err, tt)
		} else {
			require.ErrorContains(t, err, tt.want, tt)
		}
	}
}

// check returns what is wrong with an import.
func check(c imported) error {
	const (
		fronts   = "broker/internal/remote broker/internal/register broker/internal/messaging"
		protocol = "internal/remoting internal/wire/route internal/text/fastjson " + fronts
	)
	target, ours := inModule(c.path)
	switch {
	case layerOf(c.pkg) < 0 || ours && layerOf(target) < 0:
		return errors.New("one of the two is in no layer")
	case !ours:
		return checkLibrary(c)
	case c.test:
		return nil
	case layerOf(target) > layerOf(c.pkg):
		return errors.New("that is a higher layer")
	case slices.ContainsFunc(apart, func(list string) bool { return within(c.pkg, list) && within(target, list) }):
		return errors.New("the two stay apart")
	case within(c.pkg, "broker/internal storectl") && !within(c.pkg, fronts) && within(target, protocol):
		return errors.New("only clients and the broker's fronts know the protocol")
	case within(c.pkg, "examples internal/test/headline") && within(target, "internal"):
		return errors.New("it may use only public packages")
	}
	return nil
}

func checkLibrary(c imported) error {
	if first, _, _ := strings.Cut(c.path, "/"); !strings.Contains(first, ".") {
		return nil // the standard library
	}
	for library, users := range libraries {
		if within(c.path, library) && (within(c.pkg, users) || c.test && within("_test", users)) {
			return nil
		}
	}
	return fmt.Errorf("that library is not chosen for %s", c.pkg)
}

// layerOf returns an index of layers, or -1.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(folders string) bool { return within(pkg, folders) })
}

// within reports whether a package is in one of some folders, which are separated by spaces.
func within(pkg, folders string) bool {
	return slices.ContainsFunc(strings.Fields(folders), func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") })
}
