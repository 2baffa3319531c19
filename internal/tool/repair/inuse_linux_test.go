package repair_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// holdAs tells TestHold, which runs in a process of its own, how to hold the file that holdFile names.
const holdAs, holdFile = "REPAIR_TEST_HOLD_AS", "REPAIR_TEST_HOLD_FILE"

// TestHold is the other process: it does nothing unless it is told to.
func TestHold(t *testing.T) {
	name := os.Getenv(holdFile)
	if name == "" {
		return
	}
	flag := os.O_RDONLY
	if os.Getenv(holdAs) != "read" {
		flag = os.O_RDWR
	}
	f, err := os.OpenFile(name, flag, 0)
	require.NoError(t, err)
	if os.Getenv(holdAs) == "map" {
		info, err := f.Stat()
		require.NoError(t, err)
		_, err = syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	fmt.Println("held")
	_, _ = bufio.NewReader(os.Stdin).ReadByte() // until the test closes it
}

// hold has another process hold a file until the test ends, and returns its id.
func hold(t *testing.T, as, file string) int {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestHold$")
	cmd.Env = append(os.Environ(), holdAs+"="+as, holdFile+"="+file)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, in.Close())
		_ = cmd.Wait() // its output was not read to the end
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "held\n", line)
	return cmd.Process.Pid
}

func TestAProcessThatWritesToAStoreIsSeen(t *testing.T) {
	for name, tt := range map[string]struct {
		as, file string
		seen     bool
	}{
		"open for writing":                 {"write", log0, true},
		"mapped, and closed":               {"map", log0, true},
		"a transaction table":              {"map", "transaction/statetable/00000000000000000000", true},
		"open for reading":                 {"read", log0, false},
		"a file that is none of a store's": {"write", "output.txt", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-3.1.4/clean")
			require.NoError(t, os.WriteFile(filepath.Join(dir, "output.txt"), nil, 0o600))
			sure, err := repair.CheckUnused(dir)
			require.NoError(t, err)
			require.True(t, sure)
			pid := hold(t, tt.as, filepath.Join(dir, tt.file))
			if !tt.seen {
				pid = 0
			}
			got, err := repair.InUse(dir)
			require.NoError(t, err)
			require.Equal(t, pid, got)
			_, err = repair.CheckUnused(dir)
			if !tt.seen {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, mappedfile.ErrLocked)
			require.ErrorContains(t, err, fmt.Sprintf("process %d ", pid))
		})
	}
}

func TestAChildThatIsStartingIsNoWriter(t *testing.T) {
	dir := golden.TempDir(t)
	f, err := os.Create(filepath.Join(dir, "checkpoint"))
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	var starters sync.WaitGroup
	t.Cleanup(starters.Wait)
	for range 8 {
		starters.Go(func() {
			for t.Context().Err() == nil {
				_ = exec.Command("true").Run() // only its start matters
			}
		})
	}
	for range longtest.Size(3, 30) {
		pid, err := repair.InUse(dir)
		require.NoError(t, err)
		require.Zero(t, pid)
	}
}

// A log on another disk is found through its link, or named, and a broker in a container sees the files under other names.
func TestAProcessThatWritesToALogElsewhereIsSeen(t *testing.T) {
	dir, disk := golden.Unpack(t, "rocketmq-4.9.7/clean"), golden.TempDir(t)
	moved := filepath.Join(disk, "log")
	require.NoError(t, os.Rename(filepath.Join(dir, "commitlog"), moved))
	_, err := repair.CheckUnused(dir, moved)
	require.NoError(t, err)
	other := filepath.Join(disk, "as in a container")
	require.NoError(t, os.Link(filepath.Join(dir, "checkpoint"), other))
	files, err := os.ReadDir(moved)
	require.NoError(t, err)

	t.Run("by another name", func(t *testing.T) {
		hold(t, "map", other)
		_, err := repair.CheckUnused(dir)
		require.ErrorIs(t, err, mappedfile.ErrLocked)
	})
	t.Run("named", func(t *testing.T) {
		hold(t, "map", filepath.Join(moved, files[0].Name()))
		_, err := repair.CheckUnused(dir, moved)
		require.ErrorIs(t, err, mappedfile.ErrLocked)
		_, err = repair.CheckUnused(dir)
		require.NoError(t, err)
	})
	t.Run("linked", func(t *testing.T) {
		require.NoError(t, os.Symlink(moved, filepath.Join(dir, "commitlog")))
		hold(t, "map", filepath.Join(moved, files[0].Name()))
		_, err := repair.CheckUnused(dir)
		require.ErrorIs(t, err, mappedfile.ErrLocked)
	})
}

// A lease also detects hidden processes.
func TestTheKernelTellsWhetherAFileIsWritten(t *testing.T) {
	for as, written := range map[string]bool{"write": true, "map": true, "read": false} {
		t.Run(as, func(t *testing.T) {
			file := filepath.Join(golden.TempDir(t), "file")
			require.NoError(t, os.WriteFile(file, make([]byte, 4096), 0o600))
			hold(t, as, file)
			got, err := repair.LeaseRefused(file)
			require.NoError(t, err)
			require.Equal(t, written, got)
		})
	}
}
