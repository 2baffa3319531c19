package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestOrderedJobsOfEarlierReleasesGoOnInOrder(t *testing.T) {
	for _, release := range []string{v03, v04, v05} {
		for _, end := range []string{"clean", "killed"} {
			for _, expire := range longtest.Size([]bool{end == "killed"}, []bool{false, true}) {
				t.Run(fmt.Sprintf("%s/%s/expire=%t", release, end, expire), func(t *testing.T) {
					dir := golden.Unpack(t, release+"/features/ordered-"+end)
					requireHealthy(t, dir)
					synctest.Test(t, func(t *testing.T) { requireOrder(t, dir, release, expire) })
					requireHealthy(t, dir)
				})
			}
		}
	}
}

// requireOrder finishes the jobs of writeOrdered, and a new one of each topic. With expire, they lie in kept files by then.
func requireOrder(t *testing.T, dir, release string, expire bool) {
	time.Sleep(time.Until(time.UnixMilli(writtenAt).Add(2 * time.Minute)))
	s, ordered := open(t, dir, nil), &workqueue.Options{Ordered: true}
	w := &writer{Store: s}
	want := map[string][]string{
		"Moved":    {"1, attempt 2", "2, attempt 1", "3, attempt 1", "new, attempt 1"},
		"Blocked":  {"1, attempt 2", "2, attempt 1", "3, attempt 1", "new, attempt 1"},
		"Redriven": {"1, attempt 2", "2, attempt 1", "0, attempt 1", "new, attempt 1"},
	}
	switch release {
	case v03: // it could not redrive
		want["Redriven"] = []string{"1, attempt 2", "2, attempt 1", "new, attempt 1"}
	case v04: // its letter has the rank of the original
		want["Redriven"] = []string{"0, attempt 1", "1, attempt 2", "2, attempt 1", "new, attempt 1"}
	}
	var queues []*workqueue.Queue
	for topic := range want {
		w.put(t.Context(), topic, 0, "new")
		q, err := workqueue.Open(s, topic, topic, ordered)
		require.NoError(t, err)
		queues = append(queues, q)
	}
	if expire {
		w.expireAll(t.Context())
	}
	for _, q := range queues {
		w.keep(q.Close(t.Context()))
	}
	require.NoError(t, w.err)
	require.Empty(t, finishJobs(t, s, "Blocked", "Blocked", ordered))
	time.Sleep(time.Hour)
	for topic, jobs := range want {
		require.Equal(t, jobs, finishJobs(t, s, topic, topic, ordered), topic)
	}
	require.NoError(t, s.Close(t.Context()))
}
