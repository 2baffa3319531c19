//go:build interop

package interop_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
)

// A 5.x store can require a CRC at the end of each record and truncates the log at the first record without one. It must
// keep the records that we add.
func TestTheRealStoreInsistsOnACRCAndKeepsOurRecords(t *testing.T) {
	l := lines()[2]
	insist := map[string]string{"enabledAppendPropCRC": "true", "forceVerifyPropCRC": "true"}
	dir := filepath.Join(t.TempDir(), "store")
	k := kind{batches: true, uniqueKeys: true}
	b := newBook(t, l)
	j := startJVM(t, l)
	j.open(t, dir, small, insist)
	b.add(j.put(t, workload("java", javaMessages, k)))
	j.halt(t)

	s := openOurs(t, l, dir, small)
	require.EqualValues(t, -1, s.Report().TruncatedAt)
	b.add(putOurs(t, s, workload("ours", oursMessages, k)))
	require.NoError(t, s.Sync())
	require.NoError(t, s.Abandon())

	j = startJVM(t, l)
	end := j.open(t, dir, small, insist).MaxPhysical
	b.checkEnd(t, j.dump(t, small), end)
	b.add(j.put(t, workload("last", lastMessages, k)))
	j.shutdown(t)
	s = openOurs(t, l, dir, small)
	require.EqualValues(t, -1, s.Report().TruncatedAt)
	n := 0
	for _, err := range (*assembly.Store)(s).Records(0) {
		require.NoError(t, err)
		n++
	}
	require.Len(t, b.sent, n)
	require.NoError(t, s.Close(t.Context()))
}

// RocketMQ stores zero bytes in properties without a checksum, and we store them with one. Each side must keep the
// other's records after a kill.
func TestZerosInPropertiesGoBothWays(t *testing.T) {
	value := strings.Repeat("\x00", 1500) + "v"
	zeroed := func() (steps []step) {
		for range 3 {
			m := workload("zeros", 1, kind{})[0][0]
			m.Topic, m.QueueID, m.Properties = "Zeros", 0, message.Properties("bitmap\x01"+value+"\x02")
			steps = append(steps, step{m})
		}
		return steps
	}
	for _, l := range lines() {
		t.Run(l.version, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "store")
			s := openOurs(t, l, dir, small)
			putOurs(t, s, zeroed())
			require.NoError(t, s.Abandon())

			j := startJVM(t, l)
			j.open(t, dir, small, nil)
			j.put(t, zeroed())
			j.halt(t)

			var got []string
			for r, err := range (*assembly.Store)(openOurs(t, l, dir, small)).Records(0) {
				require.NoError(t, err)
				got = append(got, r.Message().Property("bitmap"))
			}
			require.Equal(t, []string{value, value, value, value, value, value}, got)
		})
	}
}
