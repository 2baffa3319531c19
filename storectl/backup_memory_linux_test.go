package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

func TestMemoryOfBackupAndRestoreDoesNotGrowWithTheLog(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	for _, body := range []int{1000, 1} {
		for _, mib := range []int64{100, 1000} {
			t.Run(fmt.Sprintf("body=%d/MiB=%d", body, mib), func(t *testing.T) {
				root := t.TempDir()
				dir, key := filepath.Join(root, "store"), filepath.Join(root, "key")
				require.NoError(t, os.WriteFile(key, []byte(strings.Repeat("7", 64)), 0o600))
				url := "file://" + t.TempDir() + " --backup-key-file " + key
				fillWithNoise(t, dir, body, mib<<20)
				requireLittleMemory(t, "backup "+dir+" "+url)
				require.NoError(t, os.RemoveAll(dir))
				requireLittleMemory(t, "cat "+url+" --tag none")
				requireLittleMemory(t, "restore "+url+" "+dir)
			})
		}
	}
}

// fillWithNoise writes messages with one key and a random body.
func fillWithNoise(t *testing.T, dir string, body int, length int64) {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 256 << 20, QueueSegmentSize: 400_000, Sync: rocketstore.SyncInterval})
	require.NoError(t, err)
	m, random := &message.Message{Topic: "T", Body: make([]byte, body)}, rand.NewChaCha8([32]byte{})
	for i, end := int64(0), int64(0); end < length && err == nil; i++ {
		_, _ = random.Read(m.Body)
		m.QueueID, m.Properties = int32(i%100), message.Properties("KEYS\x01"+itoa(i))
		_, err = s.Put(t.Context(), m)
		_, end = s.Bounds()
	}
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
}

// requireLittleMemory runs a verb in a process, and samples its anonymous memory. The kernel can drop the pages of mapped files.
func requireLittleMemory(t *testing.T, line string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = []string{programArgs + "=" + line}, &out
	require.NoError(t, cmd.Start())
	done, peak := make(chan error, 1), 0
	go func() { done <- cmd.Wait() }()
	for len(done) == 0 {
		time.Sleep(5 * time.Millisecond)
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		_, field, _ := strings.Cut(string(status), "RssAnon:")
		kib := 0
		_, _ = fmt.Sscan(field, &kib) // the process may have ended
		peak = max(peak, kib>>10)
	}
	require.NoError(t, <-done, out.String())
	t.Logf("%s: %d MiB, CPU %v", strings.Fields(line)[0], peak, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
	require.Positive(t, peak)
	require.Less(t, peak, 256, line)
}
