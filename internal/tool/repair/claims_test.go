package repair_test

import (
	"archive/zip"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	rebuilder "github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/message"
)

// The release c1eb98c2 wrote testdata/claims.zip; see claims.txt beside it. The bodies of each queue's own messages count from 0.
var claimedQueues = map[string]int{"First": 2, "Behind": 2, "Next": 7, "Ahead": 5, "Far": 3, "Huge": 3, "Zero": 3, "Empty": 2, "Tail": 2, "Restart": 4}

func claimedStore(t *testing.T) string {
	z, err := zip.OpenReader("testdata/claims.zip")
	require.NoError(t, err)
	dir := golden.TempDir(t)
	require.NoError(t, errors.Join(os.CopyFS(dir, z), z.Close()))
	return dir
}

// requireOwnMessages reads each queue, which has got added more messages, and adds another.
func requireOwnMessages(t *testing.T, s *rocketstore.Store, added int) {
	t.Helper()
	read := func(topic string) string {
		var bodies []byte
		for r, err := range s.Messages(topic, 0, 0) {
			require.NoError(t, err, topic)
			bodies = append(bodies, r.Body...)
		}
		return string(bodies)
	}
	for topic, n := range claimedQueues {
		_, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(strconv.Itoa(n + added))})
		require.NoError(t, err)
		require.Equal(t, "0123456789"[:n+added+1], read(topic), topic)
	}
	require.Equal(t, "xxx", read("%LMQ%true"))
	require.Equal(t, "0x", read("%LMQ%mixed"))
	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "Mirror", Trust: commitlog.TrustAll})
	require.NoError(t, err)
	require.Len(t, res.Records, 3, "RocketMQ serves these units")
	res.Release()
}

func TestCheckReportsMessagesThatClaimsHide(t *testing.T) {
	found := strings.Join(findings(t, claimedStore(t)), "\n")
	for topic := range claimedQueues {
		require.Equal(t, topic != "Zero" && topic != "Huge", strings.Contains(found, topic+"/0 is hidden"), "%s in\n%s", topic, found)
	}
	require.NotContains(t, found, "Mirror")
}

func TestAQueuesOwnRecordWinsOverAClaim(t *testing.T) {
	for name, way := range map[string]func(t *testing.T, dir string) string{
		"rebuild": func(t *testing.T, dir string) string {
			made, r := rebuild(t, dir, rebuilder.Options{Queues: true}), open(t, dir)
			_, err := r.Swap(t.Context(), made)
			require.NoError(t, errors.Join(err, r.Close()))
			return dir
		},
		"recovery": func(t *testing.T, dir string) string {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue")))
			return dir
		},
		"convert": func(t *testing.T, dir string) string {
			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			to := filepath.Join(golden.TempDir(t), "new")
			_, err = convert.Store(t.Context(), d, to, nil)
			require.NoError(t, err)
			return to
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := way(t, claimedStore(t))
			for added := range 3 { // each opening replays the claims
				s, err := rocketstore.Open(dir, nil)
				require.NoError(t, err)
				requireOwnMessages(t, s, added)
				require.NoError(t, s.Abandon())
			}
			for _, f := range findings(t, dir) {
				require.Contains(t, f, "%LMQ%mixed/0, which another record has")
			}
		})
	}
}

func TestRecoveryKeepsAMessageThatLiesAfterALaterClaim(t *testing.T) {
	dir := claimedStore(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	var bodies []byte
	for r, err := range s.Messages("Behind", 0, 0) {
		if err != nil { // a claim, until the queue is rebuilt
			require.ErrorIs(t, err, rocketstore.ErrCorrupt)
		}
		bodies = append(bodies, r.Body...)
	}
	require.NoError(t, s.Abandon())
	require.Equal(t, "01", string(bodies))
}
