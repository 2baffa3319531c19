package replica_test

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/replica"
)

// startExpiredMaster starts a rocketstore master that has a value and a key only outside its log.
func startExpiredMaster(t *testing.T) *javaMaster {
	m, o := startJavaMaster(t), small(memfs.New())
	o.Compaction = rocketstore.Compaction{SegmentSize: 40_000, QueueSegmentSize: 4600}
	m.with(func() {
		m.store, m.knowsQueues = open(t, "", o), true
		m.bodies[remoting.GetBrokerConfig] += "dialect=5.3\nhaEnable=true\n"
	})
	setValue(t, m.store, "v")
	require.NoError(t, m.store.SetCompacted("C"))
	m.fillCompacted(t)
	expire(t, m.store)
	return m
}

// copyByFeed returns a copy whose HA port is served by Feed. wrap may change the master's side of each connection.
func (m *javaMaster) copyByFeed(t *testing.T, disk mappedfile.FS, wrap func(net.Conn) net.Conn) *replica.Copy {
	c := m.copyTo(disk)
	c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == c.Master {
			return m.dial(ctx, addr)
		}
		near, far := net.Pipe()
		if wrap != nil {
			far = wrap(far)
		}
		go func() { _ = replica.Feed(t.Context(), m.store, far, nil) }() // it always fails in the end
		return near, nil
	}
	return c
}

func (m *javaMaster) requireWhole(t *testing.T, disk mappedfile.FS) {
	t.Helper()
	require.Len(t, compactedOffsets(t, disk), 100)
	s := open(t, "", small(disk))
	require.Empty(t, s.Report().Warnings)
	requireSameCatalog(t, m.store, s)
	requireSameLog(t, m.store, s)
	require.NoError(t, s.Close(t.Context()))
}

func TestALateCopyGetsOldKeysAndValuesThroughAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, whole := startExpiredMaster(t), crashfs.New(memfs.New())
		require.NoError(t, m.copyByFeed(t, whole, nil).Run(t.Context()))
		m.requireWhole(t, whole.Image(0))
		for step := 1; step < whole.Steps(); step += longtest.Size(97, 5) {
			disk := crashfs.New(memfs.New())
			disk.CrashAfter(step)
			_ = m.copyByFeed(t, disk, nil).Run(t.Context()) // fails with the disk
			image := disk.Image(uint64(step))
			require.NoError(t, m.copyByFeed(t, image, nil).Run(t.Context()), "step %d", step)
			m.requireWhole(t, image)
		}
	})
}

func TestALateCopyThatIsToEndAsksAgainAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk, calls := startExpiredMaster(t), memfs.New(), 0
		require.NoError(t, m.copyByFeed(t, disk, func(conn net.Conn) net.Conn {
			calls++
			if calls == 5 { // after those for the kept files, the log and the catalog
				_ = conn.Close()
			}
			return conn
		}).Run(t.Context()))
		m.requireWhole(t, disk)
	})
}

// deafMaster shows Feed an unknown negative offset in the place of a request.
type deafMaster struct{ net.Conn }

func (c deafMaster) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if b[0] == 0xff {
		b[0] = 0x80
	}
	return n, err
}

func TestALateCopyBecomesWholeOnceItsMasterAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk, log := startExpiredMaster(t), memfs.New(), new(strings.Builder)
		c := m.copyByFeed(t, disk, func(conn net.Conn) net.Conn { return deafMaster{conn} })
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
		require.NoError(t, c.Run(t.Context()))
		require.Contains(t, log.String(), "topics C may lack old keys")
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		m.requireWhole(t, disk)
	})
}

func FuzzRequestForStateSync(f *testing.F) {
	for _, request := range []int64{-0x5253_0001, -0x5253_0002, -0x5253_0003} {
		f.Add(request, int64(0))
		f.Add(request, int64(-1))
	}
	f.Fuzz(func(t *testing.T, request, logStart int64) {
		near, far := net.Pipe()
		go func() {
			_ = binary.Write(near, binary.BigEndian, [2]int64{request, logStart}) // Feed may hang up first
			_ = near.Close()
		}()
		go func() { _, _ = io.Copy(io.Discard, near) }()
		require.Error(t, replica.Feed(t.Context(), newStore(t), far, nil))
	})
}
