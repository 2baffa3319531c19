package main

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// halting is a context that ends once a file has a size. It keeps the cursor of that moment.
type halting struct {
	context.Context //nolint:containedctx // it is one
	file, cursor    string
	size            int64
	once            sync.Once
	saved           []byte
	stop            func()
}

func (h *halting) Err() error {
	if info, err := os.Stat(h.file); err == nil && info.Size() >= h.size {
		h.once.Do(func() {
			h.saved, _ = os.ReadFile(h.cursor)
			h.stop()
		})
	}
	return h.Context.Err()
}

// runInto runs the program as a shell does for ">> file".
func runInto(ctx context.Context, t *testing.T, file string, args ...string) (status int, errOut string) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(t, err)
	var e strings.Builder
	status = run(ctx, args, f, &e)
	require.NoError(t, f.Close())
	return status, e.String()
}

// tearAt leaves the file and the cursor, which is the last argument, as a kill at a size of the file does.
func tearAt(t *testing.T, file string, size int64, args ...string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	h := &halting{Context: ctx, file: file, cursor: args[len(args)-1], size: size, stop: stop}
	runInto(h, t, file, args...)
	require.Contains(t, string(h.saved), "unfinished")
	require.NoError(t, errors.Join(os.Truncate(file, size), os.WriteFile(h.cursor, h.saved, 0o600)))
}

func requireFileHas(t *testing.T, file, want string) {
	t.Helper()
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, []any{len(want), crc32.ChecksumIEEE([]byte(want))}, []any{len(got), crc32.ChecksumIEEE(got)})
}

func TestAnExportContinuesInsideATornRecord(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, command := range []string{"export", "export --format=raw", "export --format=csv", "export --format=body", "cat --json --body=base64"} {
		file, args := filepath.Join(golden.TempDir(t), "out"), append(strings.Fields(command), dir)
		_, want, _ := call(t, args...)
		args = append(args, "--cursor", file+".cursor")
		runInto(t.Context(), t, file, append(args, "--limit=3")...)
		tearAt(t, file, 50_001, args...)
		tearAt(t, file, 100_003, args...)
		for range 2 {
			runInto(t.Context(), t, file, args...)
			requireFileHas(t, file, want)
		}
	}
}

func TestAResumedExportLosesNothingOfOtherWriters(t *testing.T) {
	t.Parallel()
	dir, file := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "out")
	want, args := succeed(t, "export", dir), []string{"export", dir, "--cursor", file + ".cursor"}
	tearAt(t, file, 1000, args...)
	require.NoError(t, os.WriteFile(file, []byte(want[:1000]+"!foreign\n"), 0o600))
	output(t, cli.StatusFindings, append(args, "--append", file)...)
	requireFileHas(t, file, want)
	kept, err := filepath.Glob(file + ".cursor.cut-*")
	require.NoError(t, err)
	requireFileHas(t, kept[0], want[:1000]+"!foreign\n")

	require.NoError(t, errors.Join(os.Remove(file), os.Remove(file+".cursor"), os.WriteFile(file+"2", []byte("other\n"), 0o600)))
	tearAt(t, file, 1000, args...)
	status, errOut := runInto(t.Context(), t, file+"2", args...)
	require.Zero(t, status)
	require.Contains(t, errOut, "come again")
	requireFileHas(t, file+"2", "other\n"+want)
}

func TestAnExportResumesAfterARealKill(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(filepath.Join(dir, "store"), &rocketstore.Options{SegmentSize: 8 << 20, IndexSlots: 10, IndexEntries: 40})
	require.NoError(t, err)
	for range 6000 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: bytes.Repeat([]byte("x"), 10_000)})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	self, err := os.Executable()
	require.NoError(t, err)
	for _, sign := range []string{"next", "reached", ""} {
		p := exec.CommandContext(t.Context(), self)
		p.Dir, p.Env = dir, append(os.Environ(), programArgs+"=export store --format csv --cursor cursor --append out")
		if sign == "" {
			require.NoError(t, p.Run())
			break
		}
		require.NoError(t, p.Start())
		ended := make(chan error, 1)
		go func() { ended <- p.Wait() }()
		for len(ended) == 0 {
			b, _ := os.ReadFile(filepath.Join(dir, "cursor"))
			time.Sleep(5 * time.Millisecond)
			if bytes.Contains(b, []byte(sign)) {
				_ = p.Process.Kill() // it may have ended
			}
		}
	}
	requireFileHas(t, filepath.Join(dir, "out"), succeed(t, "export", filepath.Join(dir, "store"), "--format", "csv"))
}
