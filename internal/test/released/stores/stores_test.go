package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

func TestStoresOfEarlierReleasesOpenWholeAndGoOn(t *testing.T) {
	for _, name := range golden.Releases() {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			want := accountOf(t, dir)
			requireHealthy(t, dir)

			s := open(t, dir, &rocketstore.Options{HoldDelayed: true})
			require.Zero(t, s.Report().CutBytes)
			requireAccount(t, want, s)
			w := &writer{Store: s}
			more := w.put(t.Context(), ordersTopic, 0, "more", "KEYS", "order-1")
			first := want.Open[0]
			_, err := s.EndTransaction(t.Context(), rocketstore.TransactionEnd{
				ProducerGroup: producerGroup, PreparedOffset: first.PhysicalOffset, Number: first.Number, Commit: true,
			})
			require.NoError(t, err)
			require.NoError(t, w.err)
			s.SetConsumerOffset(ordersTopic, consumerGroup, 0, 8)
			after, err := describe(t.Context(), s)
			require.NoError(t, err)
			require.Subset(t, after.Messages, want.Messages)
			require.Equal(t, append([]int64{more.PhysicalOffset}, want.Keys["order-1"]...), after.Keys["order-1"])
			require.Equal(t, want.Open[1:], after.Open)
			require.NoError(t, s.Close(t.Context()))

			s = open(t, dir, &rocketstore.Options{HoldDelayed: true})
			requireAccount(t, after, s)
			require.NoError(t, s.Close(t.Context()))
			requireHealthy(t, dir)
			tomorrow := time.UnixMilli(want.Messages[0].StoreTimestamp).Add(24 * time.Hour)
			synctest.Test(t, func(t *testing.T) { requireDelivery(t, dir, tomorrow) })
		})
	}
}

func TestAnEarlierStoreGetsTheNewestFormatAndACatalog(t *testing.T) {
	longtest.Only(t)
	for _, name := range golden.Releases() {
		t.Run(name, func(t *testing.T) {
			dir, o := golden.Unpack(t, name), &rocketstore.Options{HoldDelayed: true}
			markerFile := filepath.Join(dir, layout.Marker)
			markerAfterClose := func(s *rocketstore.Store) string {
				require.NoError(t, s.Close(t.Context()))
				marker, err := os.ReadFile(markerFile)
				require.NoError(t, err)
				return string(marker)
			}
			require.Regexp(t, `(?s)"formatVersion": 9,.*"hasCatalog": false`, markerAfterClose(open(t, dir, o)))

			s := open(t, dir, o)
			want, _ := s.Queue(ordersTopic, 0)
			want.Min++
			require.NoError(t, s.Trim(t.Context(), ordersTopic, 0, want.Min))
			require.NoError(t, s.Abandon())
			s = open(t, dir, o)
			got, _ := s.Queue(ordersTopic, 0)
			require.Equal(t, want, got)
			marker := markerAfterClose(s)
			require.Contains(t, marker, `"hasCatalog": true`)
			requireHealthy(t, dir)

			require.NoError(t, os.WriteFile(markerFile, []byte(strings.Replace(marker, `Version": 9`, `Version": 99`, 1)), 0o600))
			_, err := rocketstore.Open(dir, o)
			require.ErrorContains(t, err, "format version 99")
		})
	}
}

func TestATopicOfAnEarlierStoreBecomesCompacted(t *testing.T) {
	longtest.Only(t)
	for _, name := range golden.Releases() {
		t.Run(name, func(t *testing.T) {
			dir, o := golden.Unpack(t, name), &rocketstore.Options{HoldDelayed: true}
			o.Retention.Interval, o.Compaction = 1, rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600}
			bodies := func(s *rocketstore.Store) (all []string) {
				for r, err := range s.Messages(ordersTopic, 0, 0) {
					require.NoError(t, err)
					all = append(all, string(r.Body))
				}
				return all
			}
			s := open(t, dir, o)
			want := bodies(s)
			require.NotEmpty(t, want)
			other, _ := s.Queue(ordersTopic, 1) // in some stores it has a message without a key
			require.NoError(t, s.Trim(t.Context(), ordersTopic, 1, other.Max))
			require.NoError(t, s.SetCompacted(ordersTopic))
			done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
			require.NoError(t, err)
			require.NotEmpty(t, done.Files)
			require.NoError(t, s.Close(t.Context()))
			marker, err := os.ReadFile(filepath.Join(dir, layout.Marker))
			require.NoError(t, err)
			require.Contains(t, string(marker), `"formatVersion": 9`)
			require.Equal(t, want, bodies(open(t, dir, o)))
		})
	}
}

func open(t *testing.T, dir string, o *rocketstore.Options) *rocketstore.Store {
	t.Helper()
	s, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// accountOf reads the account beside a store.
func accountOf(t *testing.T, dir string) *account {
	b, err := os.ReadFile(filepath.Join(filepath.Dir(dir), accountFile))
	require.NoError(t, err)
	a := new(account)
	require.NoError(t, json.Unmarshal(b, a))
	require.Len(t, a.Open, 2)
	require.Greater(t, len(a.Messages), 60)
	return a
}

// requireAccount compares what a store holds. The progress of the store's own transaction service may have moved on.
func requireAccount(t *testing.T, want *account, s *rocketstore.Store) {
	t.Helper()
	got, err := describe(t.Context(), s)
	require.NoError(t, err)
	for _, a := range []*account{want, got} {
		a.Consumers = slices.DeleteFunc(a.Consumers, func(p progress.Offset) bool { return p.Group == names.TransactionGroup })
	}
	require.Equal(t, want, got)
}

func requireHealthy(t *testing.T, dir string) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.NotEqual(t, finding.Error, f.Severity, f.String())
	}
}

// requireDelivery opens a store a day later. The two reminders that waited must then be in their queue.
func requireDelivery(t *testing.T, dir string, tomorrow time.Time) {
	t.Helper()
	delivered, ahead := make(chan struct{}, 2), time.Until(tomorrow)
	s := open(t, dir, &rocketstore.Options{
		Now: func() int64 { return time.Now().Add(ahead).UnixMilli() },
		Queued: func(u rocketstore.QueuedUnit) {
			if string(u.Topic) == laterTopic {
				delivered <- struct{}{}
			}
		},
	})
	for range 2 {
		<-delivered
	}
	var bodies []string
	for r, err := range s.Messages(laterTopic, 0, 0) {
		require.NoError(t, err)
		bodies = append(bodies, string(r.Body))
	}
	require.ElementsMatch(t, []string{"reminder 0", "reminder 1", "reminder 2"}, bodies)
	require.NoError(t, s.Close(t.Context()))
}
