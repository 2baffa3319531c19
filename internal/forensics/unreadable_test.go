package forensics_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// deniedFS denies access to one file or folder.
type deniedFS struct {
	fs.FS
	denied string
}

func (d deniedFS) Open(name string) (fs.File, error) {
	if name == d.denied || strings.HasPrefix(name, d.denied+"/") {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return d.FS.Open(name)
}

func (d deniedFS) Stat(name string) (fs.FileInfo, error) {
	if strings.HasPrefix(name, d.denied+"/") {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrPermission}
	}
	return fs.Stat(d.FS, name)
}

// refusingFS denies access to several folders.
type refusingFS struct {
	fs.FS
	denied []string
}

func (d refusingFS) Open(name string) (fs.File, error) {
	for _, no := range d.denied {
		if name == no || strings.HasPrefix(name, no+"/") {
			return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
		}
	}
	return d.FS.Open(name)
}

// Stat, Queues and Extensions name each unlistable folder and read the rest.
func TestReadingContinuesAfterAnUnlistableFolder(t *testing.T) {
	dir := golden.Unpack(t, store49)
	denied := []string{"consumequeue/GoldenTiny", "consumequeue/GoldenNormal/1", log1, "index/20261129203500354"}
	whole, err := stat.Run(t.Context(), open(t, dir), stat.Options{}, func(finding.Finding) {})
	require.NoError(t, err)
	d, err := read.Open(refusingFS{os.DirFS(dir), denied})
	require.NoError(t, err)
	var told []string
	part, err := stat.Run(t.Context(), d, stat.Options{}, func(f finding.Finding) {
		if f.Kind == finding.Unreadable {
			told = append(told, f.File)
		}
	})
	require.NoError(t, err)
	for _, name := range denied {
		require.Contains(t, told, name)
	}
	require.Len(t, told, len(denied), "each is told once")
	require.Positive(t, part.Records)
	require.Less(t, part.Records, whole.Records)
	require.Len(t, part.Index, len(whole.Index)-1)
	require.Equal(t, whole.Lags[0].Group, part.Lags[0].Group)

	queues, failed := make(map[string]int), 0
	for u, err := range d.Queues(t.Context(), read.QueueFilter{}, func(finding.Finding) {}) {
		if err != nil {
			failed++
			continue
		}
		queues[u.Topic+"/"+strconv.Itoa(int(u.QueueID))]++
	}
	require.Equal(t, 1, failed)
	require.Positive(t, queues["GoldenNormal/0"])
	require.Positive(t, queues["GoldenTx/0"])
	require.Zero(t, queues["GoldenTiny/0"]+queues["GoldenNormal/1"])
}

// A folder that cannot be listed does not end the walk over the extensions.
func TestExtensionsContinueAfterAnUnlistableFolder(t *testing.T) {
	dir := golden.Unpack(t, storeExt)
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "consumequeue_ext", "A", "0"), 0o755))
	d, err := read.Open(refusingFS{os.DirFS(dir), []string{"consumequeue_ext/A"}})
	require.NoError(t, err)
	units, failed := 0, 0
	for _, err := range d.Extensions(t.Context(), read.QueueFilter{}, func(finding.Finding) {}) {
		if err != nil {
			failed++
			continue
		}
		units++
	}
	require.Equal(t, 1, failed)
	require.Positive(t, units)
}

// An unreadable file is reported once and causes no follow-up findings.
func TestCheckReportsAnUnreadableFileOnce(t *testing.T) {
	longtest.Only(t)
	for store, names := range map[string][]string{
		store49: {
			log0, log1, log2, "commitlog", normal, normal2, "consumequeue/GoldenTiny/0", "consumequeue/GoldenTiny", "consumequeue", idx1, idx2, "index",
			"checkpoint", "config/topics.json", "config/consumerOffset.json",
		},
		store31: {"transaction", states, redo},
	} {
		dir := golden.Unpack(t, store)
		for _, name := range names {
			t.Run(name, func(t *testing.T) {
				d, err := read.Open(deniedFS{os.DirFS(dir), name})
				require.NoError(t, err)
				var stats checker.Stats
				told := make(map[string]int)
				for f, err := range checker.Run(t.Context(), d, checker.Options{Stats: &stats}) {
					if err != nil {
						told[err.Error()]++
						require.ErrorContains(t, err, name)
						continue
					}
					require.Equal(t, finding.Info, f.Severity, f)
				}
				require.NotEmpty(t, told)
				for text, n := range told {
					require.Equal(t, 1, n, text)
				}
				if name != "commitlog" {
					require.Positive(t, stats.Records)
				}
			})
		}
	}
}
