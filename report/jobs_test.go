package report_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestTheErrorOfAJobIsShownAsText(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	store, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 20, NoIndex: true})
	require.NoError(t, err)
	_, err = store.Put(ctx, &message.Message{Topic: "T"})
	require.NoError(t, err)
	q, err := workqueue.Open(store, "T", "g", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 1)
	require.NoError(t, err)
	require.NoError(t, errors.Join(jobs[0].Fail(ctx, errors.New(`="><script>`), time.Hour), store.Close(ctx)))

	s := reporttest.Server(t, dir)
	for _, target := range []string{"/pending", "/record?offset=0"} {
		_, page, _ := get(t, s, target, "localhost")
		require.Contains(t, page, "last error", target)
		require.Contains(t, page, "&gt;&lt;script&gt;", target)
		require.NotContains(t, page, `"><script>`, target)
	}
	_, sheet, _ := get(t, s, "/pending.csv", "localhost")
	require.Contains(t, sheet, `,"'="">`)
}
