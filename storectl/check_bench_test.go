package main

import (
	"bytes"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
	"github.com/rocketstore/rocketstore/message"
)

// BenchmarkCheckOfManyQueues checks 120,000 records of 1 KiB in 64 queues and in 4,000, in turns. It reports the medians
// of the processor time of the whole process, and of its ratio.
func BenchmarkCheckOfManyQueues(b *testing.B) {
	binary := filepath.Join(b.TempDir(), "storectl.exe")
	built, err := exec.CommandContext(b.Context(), "go", "build", "-o", binary, ".").CombinedOutput()
	require.NoError(b, err, "%s", built)
	checkMillis := func(dir string) float64 {
		cmd := exec.CommandContext(b.Context(), binary, "check", dir)
		require.NoError(b, cmd.Run())
		return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds() * 1000
	}
	few, many := storeWithQueues(b, 64), storeWithQueues(b, 4000)
	samples := make(map[string][]float64)
	for b.Loop() {
		x, y := checkMillis(few), checkMillis(many)
		for unit, value := range map[string]float64{"few-cpu-ms": x, "many-cpu-ms": y, "many/few": y / x} {
			samples[unit] = append(samples[unit], value)
		}
	}
	for unit, values := range samples {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// storeWithQueues returns the directory of a new store whose records go to the queues in turn.
func storeWithQueues(b *testing.B, queues int) string {
	b.Helper()
	dir := b.TempDir()
	s, err := rocketstore.Open(dir, &rocketstore.Options{Sync: rocketstore.SyncInterval})
	require.NoError(b, err)
	m := &message.Message{Body: bytes.Repeat([]byte("payload "), 128)}
	for i := range 120_000 {
		m.Topic, m.QueueID = largestore.Queue(i % queues)
		m.Properties, err = message.NewProperties(message.PropertyKeys, "key-"+strconv.Itoa(i), message.PropertyTags, "tag")
		require.NoError(b, err)
		_, err = s.Put(b.Context(), m)
		require.NoError(b, err)
	}
	require.NoError(b, s.Close(b.Context()))
	return dir
}

// BenchmarkCheckOfTransactions checks a million transactions in 2 GiB. Of ten, one is rolled back; of a thousand, one stays open.
func BenchmarkCheckOfTransactions(b *testing.B) {
	for _, dialect := range []string{"3.1", "5.3"} {
		b.Run(dialect, func(b *testing.B) {
			dir := b.TempDir()
			s, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: dialect, Sync: rocketstore.SyncInterval})
			require.NoError(b, err)
			body := bytes.Repeat([]byte("payload "), 104)
			for i := range 1_000_000 {
				end := prepare(b, s, strconv.Itoa(i), body)
				end.Commit = i%10 != 0
				if i%1000 != 1 {
					_, err = s.EndTransaction(b.Context(), end)
					require.NoError(b, err)
				}
			}
			require.NoError(b, s.Close(b.Context()))
			for b.Loop() {
				require.Zero(b, run(b.Context(), []string{"check", dir}, io.Discard, io.Discard))
			}
		})
	}
}
