package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// fillCompacted creates the topic C with an old key and many values of another.
func (m *javaMaster) fillCompacted(t *testing.T) {
	m.with(func() {
		m.bodies[remoting.GetAllTopicConfig] = `{"topicConfigTable":{"C":{"topicName":"C","attributes":{"cleanup.policy":"COMPACTION"}}}}`
	})
	for i := range 100 {
		_, err := m.store.Put(t.Context(), &message.Message{Topic: "C", Body: make([]byte, 785), Properties: message.Properties(fmt.Sprint("KEYS\x01", min(i, 1)))})
		require.NoError(t, err)
	}
}

func compactedOffsets(t *testing.T, disk mappedfile.FS) (offsets []int64) {
	synctest.Wait()
	s := open(t, "", &rocketstore.Options{FS: disk, ReadOnly: true})
	start, _ := s.Bounds()
	require.Positive(t, start, "retention works")
	for r, err := range s.Messages("C", 0, 0) {
		require.NoError(t, err)
		offsets = append(offsets, r.QueueOffset)
	}
	return offsets
}

func TestACopyLearnsThePolicyBeforeItDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk, ended := startJavaMaster(t), memfs.New(), make(chan error, 1)
		c := m.copyTo(disk)
		c.SetTablesEvery(20 * time.Second)
		c.UntilCaughtUp, c.Store.Retention.MaxBytes, c.Store.Compaction.Every = false, segment, time.Minute
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel(); require.ErrorIs(t, <-ended, context.Canceled) }()
		go func() { ended <- c.Run(ctx) }()
		time.Sleep(2 * time.Second)
		m.fillCompacted(t)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []int64{0, 98, 99}, compactedOffsets(t, disk))

		require.NoError(t, m.store.DeleteTopic(t.Context(), "C"))
		m.answer(remoting.GetAllTopicConfig, `{"topicConfigTable":{}}`)
		time.Sleep(time.Minute)
		left, _ := disk.ReadDir(compactlog.LogRoot)
		require.Empty(t, left)
	})
}

func TestALateCopySaysThatItMayLackKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		m.fillCompacted(t)
		expire(t, m.store)
		const warning = "topics C may lack old keys"
		for range 2 {
			c, log := m.copyTo(disk), new(strings.Builder)
			c.Logger = slog.New(slog.NewTextHandler(log, nil))
			require.NoError(t, c.Run(t.Context()))
			require.Equal(t, 1, strings.Count(log.String(), warning))
		}
		require.Contains(t, fmt.Sprint(open(t, "", small(disk)).Report().Warnings), warning)
	})
}
