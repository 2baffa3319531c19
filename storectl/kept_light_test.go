package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

func TestARecordThatALightQueueKeepsStaysRemovedFromItsTopic(t *testing.T) {
	t.Parallel()
	k := &sparseStore{T: t, dir: filepath.Join(golden.TempDir(t), "store")}
	s := k.open(rocketstore.Retention{})
	put := func(topic, body string, properties ...string) {
		p, err := message.NewProperties(properties...)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(body), Properties: p})
		require.NoError(t, err)
	}
	put("Audit", "old", message.PropertyMultiDispatch, "%LMQ%room")
	require.NoError(t, s.DeleteTopic(t.Context(), "Audit"))
	for range 16 {
		put("Clicks", strings.Repeat("x", 7000))
	}
	require.NoError(t, s.DeleteTopic(t.Context(), "Clicks"))
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
	put("Audit", "new")
	require.NoError(t, s.Close(t.Context()))
	require.Len(t, k.files(), 1)

	imported, lines := &sparseStore{T: t, dir: k.dir + ".new"}, k.dir+".jsonl"
	require.NoError(t, os.WriteFile(lines, []byte(k.run(0, "export", "--state")), 0o600))
	imported.run(0, "import", lines, "--segment-size=16384", "--queue-segment-size=100", "--index-slots=10", "--index-entries=6")
	for _, store := range []*sparseStore{k, imported} {
		require.Equal(t, []string{"new"}, store.served())
		require.Equal(t, "new\n", store.run(0, "export", "--topic=Audit", "--format=body"))
		require.Equal(t, "old\n", store.run(0, "export", "--topic=%LMQ%room", "--format=body"))
	}
}
