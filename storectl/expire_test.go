package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestExpireSaysWhatIsPending(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 400, IndexSlots: 10, IndexEntries: 40})
	require.NoError(t, err)
	for _, p := range []message.Properties{"DELAY\x0118", "DELAY\x0117", "TRAN_MSG\x01true\x02PGROUP\x01G", ""} {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 3000), Properties: p})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	for _, step := range []struct {
		flags []string
		want  string
	}{
		{[]string{"--dry-run"}, "stay for 2 waiting delayed messages and 1 open transactions; --force deletes them\nwould delete 0 files"},
		{[]string{"--json"}, `"files":[],"queues":[],"kept":{"delayed":2,"transactions":1}}`},
		{[]string{"--force", "--dry-run"}, "would delete 2 waiting delayed messages and 1 open transactions; no consumer gets them\nwould delete 3 files"},
		{[]string{"--force", "--json"}, `"dropped":{"delayed":2,"transactions":1}}`},
	} {
		var out bytes.Buffer
		require.Zero(t, run(t.Context(), append([]string{"expire", dir, "--max-bytes", "1"}, step.flags...), &out, t.Output()))
		require.Contains(t, out.String(), step.want)
	}
}

func TestOnlyForceExpiresUnreadJobs(t *testing.T) {
	t.Parallel()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 400, NoIndex: true})
	require.NoError(t, err)
	_, err = workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	for range 4 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: make([]byte, 3000)})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	for _, flags := range [][]string{{"--max-bytes", "1"}, {"--older-than", "1ms"}} {
		status, out, errOut := call(t, append([]string{"expire", dir}, flags...)...)
		require.Zero(t, status, errOut)
		require.Contains(t, out, "deleted 0 files")
		require.Contains(t, out+errOut, "Jobs@workers")
	}
	_, out, errOut := call(t, "expire", dir, "--max-bytes", "1", "--force")
	require.Contains(t, out, "deleted 3 files")
	require.Contains(t, out+errOut, "were kept for Jobs@workers")
}
