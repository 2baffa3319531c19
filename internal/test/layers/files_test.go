package layers_test

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

func TestTheManualAndTheTableListTheSameFiles(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "formats.md"))
	require.NoError(t, err)
	_, text, _ := strings.Cut(string(page), "\n## Directory\n")
	text, _, _ = strings.Cut(text, "\n## ")
	shared, ours, _ := strings.Cut(text, "\n### Our own files\n")
	listed := map[string]bool{}
	for section, own := range map[string]bool{shared: false, ours: true} {
		for _, cell := range regexp.MustCompile("(?m)^\\| (`[^|]*)").FindAllStringSubmatch(section, -1) {
			for _, quoted := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(cell[1], -1) {
				name := path.Clean(regexp.MustCompile("<[^>]*>").ReplaceAllString(quoted[1], "0"))
				f := layout.Of(name)
				require.True(t, f.Known(), "the table lacks %s", quoted[1])
				require.Equal(t, own, f.Owner == layout.Ours, "%s is in the wrong section", quoted[1])
				for ; name != "."; name = path.Dir(name) {
					listed[layout.Of(name).Name] = true
				}
			}
		}
	}
	for f := range layout.All() {
		require.True(t, listed[f.Name], "docs/reference/formats.md lacks %s", f.Name)
		_, err := path.Match(f.Name, "")
		require.NoError(t, err, f.Name)
	}
}

func TestTheTableHasTheFilesOfRealBrokersAndOfReleases(t *testing.T) {
	bundles := []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/ext", "member-c1eb98c2/killed", "member-2b2160f4/killed"}
	for i, name := range bundles {
		bundles[i] = filepath.Join(root, "testdata", "stores", name+".tar.gz")
	}
	for _, name := range longtest.Size([]string{"controller-5.3.3"}, golden.Modes()) {
		bundles = append(bundles, golden.ModeBundle(name))
	}
	for _, bundle := range bundles {
		for _, name := range namesIn(t, bundle) {
			chosenByTheUser := strings.HasPrefix(name, "commitlog2") || strings.HasPrefix(name+"/", "tiered/")
			require.True(t, layout.Of(name).Known() || chosenByTheUser, "%s has %s", bundle, name)
		}
	}
}

// namesIn returns the paths in the store of a bundle.
func namesIn(t *testing.T, bundle string) (found []string) {
	t.Helper()
	f, err := os.Open(bundle)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	unpacked, err := gzip.NewReader(f)
	require.NoError(t, err)
	for r := tar.NewReader(unpacked); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			require.NotEmpty(t, found, bundle)
			return found
		}
		require.NoError(t, err)
		if name := strings.TrimPrefix(path.Clean(h.Name), "store/"); name != "." && name != "store" {
			found = append(found, name)
		}
	}
}

func TestPathsFindTheirRows(t *testing.T) {
	for name, want := range map[string]string{
		"consumequeue/T/0/00000000000000000000":  layout.Queues,
		"consumequeue/rocketstore.new.T/0":       layout.Queues,
		layout.RedoLog + "/00000000000000000000": layout.RedoLog,
		"commitlog/rocketstore.new.x":            layout.AsidePrefix + "*",
		"config/topics.json.bak":                 layout.Topics,
		"config/topics.json.bak.tmp":             layout.Topics,
		"config/topics.json.unreadable-0a0b0c0d": layout.Topics,
		"config/rocketstoreCatalog.damaged":      layout.Catalog,
		"config/topics/CURRENT":                  layout.TopicsDatabase,
		"dledger-n0/data/00000000000000000000":   layout.DLedgerPrefix + "*",
		"commitlog.bak":                          "",
		"config/topics.bak":                      "",
		"config/other.json":                      "",
		"config/other/topics.json":               "",
		"/config/topics.json":                    "",
		"":                                       "",
	} {
		require.Equal(t, want, layout.Of(name).Name, name)
	}
	require.True(t, layout.Of("config/topics.json.tmp").Is(layout.Transient))
	require.False(t, layout.Of("config/topics.json.bak").Is(layout.Transient))
}
