package convert_test

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// RocketMQ deletes the queue of an idle lite topic, and gives its next message the offset 0.
func TestALiteTopicThatHasBegunAgainKeepsItsNewMessage(t *testing.T) {
	const first = "/00000000000000000000"
	const units = "consumequeue/%LMQ%$Chat$room0/0" + first
	dir, plain := golden.UnpackNewest(t, "lite"), filepath.Join(golden.TempDir(t), "plain")
	edit := func(name string, change func([]byte)) {
		b, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		change(b)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
	var at uint64
	edit(units, func(b []byte) {
		copy(b, b[2*consumequeue.UnitSize:])
		at = binary.BigEndian.Uint64(b)
	})
	edit("commitlog"+first, func(b []byte) {
		_, offset, _ := bytes.Cut(b[at:], []byte(message.PropertyMultiQueueOffset+"\x01"))
		offset[0] = '0'
	})
	source, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	done, err := convert.Store(t.Context(), source, plain, nil)
	require.NoError(t, err)
	require.Empty(t, done.Lost)
	rebuilt := memfs.New()
	_, err = rebuild.Run(t.Context(), source, rebuilt, rebuild.Options{Queues: true}, func(finding.Finding) {})
	require.NoError(t, err)
	want, err := os.ReadFile(filepath.Join(dir, units))
	require.NoError(t, err)
	got, err := os.ReadFile(filepath.Join(plain, units))
	require.NoError(t, err)
	require.Equal(t, want, got)
	got, err = safefile.Read(rebuilt, units, 1<<20)
	require.NoError(t, err)
	require.Equal(t, want, got)
}
