package instore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

const segment = 4096

// member follows the log of a lone store, and compacts its topic K.
type member struct {
	assembly.Replicator
	*compactor.Service
	t       *testing.T
	leader  *rocketstore.Store
	machine *assembly.Store
	fsys    mappedfile.FS
	policy  compacted.Policy
}

func (m *member) Membership() *compactor.Membership { return &compactor.Membership{Policy: &m.policy} }

func small(fsys mappedfile.FS) *rocketstore.Options {
	return &rocketstore.Options{FS: fsys, SegmentSize: segment, QueueSegmentSize: 2000, NoIndex: true, Retention: rocketstore.Retention{Interval: 1}}
}

// newMember returns a member with 40 messages of 20 keys. K is compacted from a physical offset on.
func newMember(t *testing.T, from int64) *member {
	leader, err := rocketstore.Open("", small(memfs.New()))
	require.NoError(t, err)
	m := &member{t: t, leader: leader, fsys: memfs.New()}
	m.policy = compacted.Policy{Topics: map[string]int64{"K": from}, Sizes: compactlog.Sizes{Log: 2300, Units: 460}}
	require.NoError(t, m.fsys.MkdirAll("raft", 0o750))
	m.open()
	t.Cleanup(func() { require.NoError(t, errors.Join(leader.Abandon(), (*rocketstore.Store)(m.machine).Abandon())) })
	for i := range 40 {
		_, err := leader.Put(t.Context(), &message.Message{Topic: "K", Body: make([]byte, 200), Properties: message.Properties(fmt.Sprintf("KEYS\x01%d\x02", i%20))})
		require.NoError(t, err)
	}
	m.catchUp()
	return m
}

func (m *member) open() {
	var err error
	m.machine, err = grouptest.Open(m.t.Context(), "", small(m.fsys), m)
	require.NoError(m.t, err)
	m.Service = m.machine.Compactor()
}

func (m *member) kill() { require.NoError(m.t, (*rocketstore.Store)(m.machine).Abandon()) }

func (m *member) catchUp() {
	s, ctx := (*rocketstore.Store)(m.machine), m.t.Context()
	_, end := m.leader.Bounds()
	for _, at := s.Bounds(); at < end; _, at = s.Bounds() {
		require.NoError(m.t, m.leader.ReadRaw(at, segment, func(b []byte) error { return (*assembly.Store)(s).AppendRaw(ctx, at, b) }))
	}
	require.NoError(m.t, s.WaitDispatched(ctx, end))
}

func (m *member) expire() { require.NoError(m.t, m.machine.ExpireAgreed(m.t.Context(), 3*segment)) }

func (m *member) trim(before int64) {
	require.NoError(m.t, m.leader.Trim(m.t.Context(), "K", 0, before))
	m.catchUp()
}

func (m *member) compact() { require.NoError(m.t, m.Compact(m.t.Context(), "K")) }

func (m *member) change(name string, do func(mappedfile.File) error) {
	f, err := m.fsys.OpenFile(name, os.O_RDWR, 0)
	require.NoError(m.t, err)
	require.NoError(m.t, errors.Join(do(f), f.Close()))
}

func logOf(t *testing.T, fsys mappedfile.FS) *compactlog.Log {
	dir, err := compactlog.Open(fsys, compactlog.Options{ReadOnly: true})
	require.NoError(t, err)
	log, err := dir.Open(compactlog.Name{Topic: "K"})
	require.NoError(t, err)
	return log
}

func requireBounds(t *testing.T, fsys mappedfile.FS, want ...int64) {
	t.Helper()
	first, end := logOf(t, fsys).Bounds()
	require.Equal(t, want, []int64{first, end})
}

func TestAMemberNoticesEachLostFile(t *testing.T) {
	for name, harm := range map[string]func(m *member, f compactlog.File){
		"pair": func(m *member, f compactlog.File) {
			require.NoError(t, errors.Join(m.fsys.Remove(f.Log), m.fsys.Remove(f.Units)))
		},
		"log": func(m *member, f compactlog.File) { require.NoError(t, m.fsys.Remove(f.Log)) },
		"cut short": func(m *member, f compactlog.File) {
			m.change(f.Log, func(f mappedfile.File) error { return f.Truncate(500) })
		},
		"unreadable plan": func(m *member, f compactlog.File) {
			require.NoError(t, m.fsys.Rename(f.Units, path.Join(path.Dir(f.Log), "0-unfinished-round")))
		},
	} {
		for _, i := range []int{0, 2, 5} {
			m := newMember(t, 0)
			m.expire()
			m.kill()
			harm(m, logOf(t, m.fsys).Files()[i])
			for range 2 {
				m.open()
				_, _, err := (*rocketstore.Store)(m.machine).Last(t.Context(), "K", 0, "1")
				require.ErrorIs(t, err, rocketstore.ErrNotMended, "%s %d", name, i)
				_, err = (*rocketstore.Store)(m.machine).Get(t.Context(), rocketstore.GetRequest{Topic: "K"})
				require.ErrorIs(t, err, rocketstore.ErrNotMended)
				require.ErrorIs(t, m.Share(t.Context(), io.Discard, 0), rocketstore.ErrNotMended)
				m.kill()
			}
		}
	}
}

func TestRoundsAndTrimsDoNotCountAsALoss(t *testing.T) {
	m := newMember(t, 0)
	m.expire()
	for _, before := range []int64{0, 30, 40} {
		m.trim(before)
		m.compact()
		m.kill()
		m.open()
		require.False(t, m.Wants(), before)
	}
}

func TestAMemberCopiesNeitherWhatOthersHaveDeletedNorWhatItCuts(t *testing.T) {
	m := newMember(t, segment)
	require.NoError(t, m.Checkpoint(t.Context()))
	requireBounds(t, m.fsys, 13, 40)
	require.NoError(t, m.Retract(2*segment))
	requireBounds(t, m.fsys, 13, 26)
}

func TestOnlyAWholeAndSoundTransferSucceeds(t *testing.T) {
	m := newMember(t, 0)
	m.expire()
	m.compact()
	m.trim(37)
	var stream bytes.Buffer
	require.NoError(t, m.Share(t.Context(), &stream, 3*segment))
	for at := stream.Len() - 1; at >= 0; at -= 7 {
		b := bytes.Clone(stream.Bytes())
		require.ErrorIs(t, compactor.Receive(memfs.New(), bytes.NewReader(b[:at])), compactor.ErrTransfer)
		b[at] ^= 1
		require.ErrorIs(t, compactor.Receive(memfs.New(), bytes.NewReader(b)), compactor.ErrTransfer)
	}
	fsys := memfs.New()
	require.NoError(t, compactor.Receive(fsys, &stream))
	requireBounds(t, fsys, 37, 40)
	require.EqualValues(t, 40, logOf(t, fsys).Covered())

	m.compact()
	damaged := logOf(t, m.fsys).Files()[0].Log
	m.change(damaged, func(f mappedfile.File) error {
		_, err := f.WriteAt([]byte{1}, 100)
		return err
	})
	require.ErrorIs(t, m.Share(t.Context(), &stream, 3*segment), rocketstore.ErrCorrupt)
	require.ErrorContains(t, compactor.Receive(memfs.New(), &stream), damaged)
}

func TestATransferWaitsForARoundAndEndsWithItsReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, 0)
		from, to := io.Pipe()
		ended := make(chan error)
		require.NoError(t, m.Hold(t.Context(), func() error {
			go func() { ended <- m.Share(t.Context(), to, 0) }()
			_, err := io.CopyN(io.Discard, from, 100) // signs of life
			return err
		}))
		require.NoError(t, from.CloseWithError(os.ErrDeadlineExceeded))
		require.ErrorIs(t, <-ended, os.ErrDeadlineExceeded)
		m.compact()
	})
}
