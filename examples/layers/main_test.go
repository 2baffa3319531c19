package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestMain(m *testing.M) {
	if os.Getenv("LAYERS_MAIN") != "" {
		main()
		return
	}
	m.Run()
}

// program runs main in a process of its own.
func program(t *testing.T, args ...string) *exec.Cmd {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "LAYERS_MAIN=1"), os.Stderr
	return cmd
}

// requireHealthy is storectl check.
func requireHealthy(t *testing.T, dir string) {
	t.Helper()
	d, err := inspect.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range d.Check(t.Context(), inspect.CheckOptions{}) {
		require.NoError(t, err)
		require.Equal(t, inspect.Info, f.Severity, "%+v", f)
	}
}

// requireSales recovers. Then each printed order must be there, and each order must have exactly one payment.
func requireSales(t *testing.T, fsys mappedfile.FS, printed string) {
	t.Helper()
	require.NoError(t, run(t.Context(), fsys, io.Discard, 0, false))
	e, err := open(t.Context(), fsys)
	require.NoError(t, err)
	defer func() { require.NoError(t, e.stop(t.Context())) }()
	require.True(t, e.session.Report().Trusted || printed == "", e.session.Report().Reason)
	orders := bodies(t, e, "Orders")
	require.Equal(t, orders, bodies(t, e, "Payments"))
	for line := range strings.SplitSeq(printed, "\n") {
		if key, ok := strings.CutPrefix(line, "ordered "); ok {
			require.Contains(t, orders, key)
			m, err := e.find("Orders", key)
			require.NoError(t, err)
			require.NotNil(t, m, key)
		}
	}
	undecided, err := e.Tx.Redo.OpenSet()
	require.NoError(t, err)
	require.Zero(t, undecided.Len())
}

func bodies(t *testing.T, e *engine, topic string) (list []string) {
	t.Helper()
	messages, err := e.read(topic, 0)
	require.NoError(t, err)
	for _, m := range messages {
		list = append(list, string(m.Body))
	}
	return list
}

func TestTheNextRunEndsTheSaleOfAKilledOne(t *testing.T) {
	dir := t.TempDir()
	require.Error(t, program(t, "-kill", dir).Run())
	out, err := program(t, "-sales", "1", dir).Output()
	require.NoError(t, err)
	require.Equal(t, "recovered 11 records\ncommitted sale-3\nrolled back sale-4\n4 payments in the queue\n", string(out))
	requireHealthy(t, dir)
}

func TestKillsLoseNoSale(t *testing.T) {
	dir := t.TempDir()
	var printed strings.Builder
	for _, after := range []int{1, 36, 50} {
		cmd := program(t, "-sales", "1000000", dir)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		for lines := bufio.NewScanner(out); lines.Scan(); {
			printed.WriteString(lines.Text() + "\n")
			after--
			if after == 0 {
				require.NoError(t, cmd.Process.Kill())
			}
		}
		require.Error(t, cmd.Wait())
		require.LessOrEqual(t, after, 0, "the program ended by itself")
	}
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	requireSales(t, fsys, printed.String())
	requireHealthy(t, dir)
}

func TestPowerCutsLoseNoSale(t *testing.T) {
	for step, done := 1, false; !done; step += 13 {
		disk := crashfs.New(memfs.New())
		disk.CrashAfter(step)
		var printed strings.Builder
		err := run(t.Context(), disk, &printed, 3, false)
		if err == nil {
			err = run(t.Context(), disk, &printed, 45, false)
		}
		if done = err == nil; !done {
			require.ErrorIs(t, err, crashfs.ErrCrashed)
		}
		t.Log("step", step)
		requireSales(t, disk.Image(uint64(step)), printed.String())
	}
}

func TestAStoreAndTheEngineTakeTurns(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, run(t.Context(), fsys, io.Discard, 1, false))
	store, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
	require.NoError(t, err)
	require.True(t, store.Report().Trusted)
	_, err = open(t.Context(), fsys)
	require.ErrorIs(t, err, mappedfile.ErrLocked)
	prepared, err := store.Put(t.Context(), &message.Message{
		Topic: "Payments", Body: []byte("by the store"), SysFlag: message.FlagPrepared, Properties: "PGROUP\x01shop\x02",
	})
	require.NoError(t, err)
	require.NoError(t, store.Abandon())

	e, err := open(t.Context(), fsys)
	require.NoError(t, err)
	require.NoError(t, e.end(t.Context(), prepared.QueueOffset, true))
	require.ErrorContains(t, e.end(t.Context(), prepared.QueueOffset, false), "already committed")
	require.Equal(t, []string{"sale-0", "by the store"}, bodies(t, e, "Payments"))
	require.NoError(t, e.stop(t.Context()))
}

func TestZerosInPropertiesDoNotPassForATornWrite(t *testing.T) {
	disk := crashfs.New(memfs.New())
	e, err := open(t.Context(), disk)
	require.NoError(t, err)
	zeros := message.Properties("PGROUP\x01shop\x02z\x01" + strings.Repeat("\x00", 2000))
	number, err := e.put(t.Context(), &message.Message{Topic: "T", Body: []byte("kept"), SysFlag: message.FlagPrepared, Properties: zeros})
	require.NoError(t, err)
	require.NoError(t, e.end(t.Context(), number, true))
	_, err = e.put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 20000)})
	require.ErrorIs(t, err, commitlog.ErrMessageIllegal)
	image := disk.Image(1)
	require.NoError(t, e.stop(t.Context()))

	e, err = open(t.Context(), image)
	require.NoError(t, err)
	require.Equal(t, []string{"kept"}, bodies(t, e, "T"))
	require.NoError(t, e.stop(t.Context()))
}
