package consensus

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const inBody = 90 // a position in a record

func flipBits(b []byte)  { b[0] ^= 4 }
func zeroBytes(b []byte) { clear(b) }

// harmFile changes n bytes of a file in place.
func (g *group) harmFile(name string, at, n int64, change func([]byte)) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	require.NoError(g, err)
	defer f.Close()
	b := make([]byte, n)
	_, err = f.ReadAt(b, at)
	require.NoError(g, err)
	change(b)
	_, err = f.WriteAt(b, at)
	require.NoError(g, err)
}

func (g *group) flipLog(at int64, which ...int) {
	for _, i := range which {
		g.harmFile(segmentFile(g.opts[i].Dir, at/testSegment), at%testSegment, 1, flipBits)
	}
}

func (g *group) queueFile(i int, topic string) string {
	return filepath.Join(g.opts[i].Dir, "consumequeue", topic, "0", mappedfile.SegmentName(0))
}

// recordPlace returns the physical offsets of the start and the end of a message of topic T.
func (g *group) recordPlace(n int64) (start, end int64) {
	res, err := g.members[0].Store().Get(g.Context(), rocketstore.GetRequest{Topic: "T", Offset: n, Max: 1})
	require.NoError(g, err)
	defer res.Release()
	return res.Records[0].PhysicalOffset, res.Records[0].PhysicalOffset + int64(res.Records[0].Size)
}

// filledGroup has n messages in topic T on all members.
func filledGroup(t *testing.T, n int, changes ...func(int, *Options)) *group {
	g := startGroup(t, changes...)
	g.put("T", n)
	g.requireEqual(0, 1, 2)
	return g
}

// requireAllPulled reads topic T in batches, as a consumer does.
func (g *group) requireAllPulled(i int) {
	g.Helper()
	bodies, end := map[int64]string{}, g.queueEnd("T")
	for req := (rocketstore.GetRequest{Topic: "T"}); req.Offset < end; {
		res, err := g.members[i].Store().Get(g.Context(), req)
		require.NoError(g, err)
		require.Equal(g, end, res.Max)
		for k, r := range res.Records {
			bodies[res.Offsets[k]] = string(r.Body)
		}
		req.Offset = res.Next
		res.Release()
	}
	for _, a := range g.acked {
		require.Equal(g, a.body, bodies[a.offset], "at %d", a.offset)
	}
}

func fileContent(t require.TestingT, name string) []byte {
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	return b
}

func TestReaderGetsEachKindOfDamageRepaired(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 130)
	at, end := g.recordPlace(7)
	for i := range g.members {
		log, queue := segmentFile(g.opts[i].Dir, 0), g.queueFile(i, "T")
		const unit = 7 * consumequeue.UnitSize
		for name, harm := range map[string]func(){
			"body":              func() { g.flipLog(at+inBody, i) },
			"size":              func() { g.flipLog(at+2, i) },
			"magic":             func() { g.flipLog(at+5, i) },
			"queue id":          func() { g.flipLog(at+15, i) },
			"queue offset":      func() { g.flipLog(at+27, i) },
			"place":             func() { g.flipLog(at+35, i) },
			"topic":             func() { g.flipLog(end-3, i) },
			"page":              func() { g.harmFile(log, 4096, 4096, zeroBytes) },
			"segment":           func() { g.harmFile(log, 0, testSegment, zeroBytes) },
			"unit past the log": func() { g.harmFile(queue, unit+1, 1, flipBits) },
			"unit in the log":   func() { g.harmFile(queue, unit+6, 1, flipBits) },
			"unit's size":       func() { g.harmFile(queue, unit+11, 1, flipBits) },
			"many units":        func() { g.harmFile(queue, 0, 2000, zeroBytes) },
			"unit and record":   func() { g.harmFile(queue, unit, 20, zeroBytes); g.flipLog(at+5, i) },
		} {
			wantLog, wantQueue, before := fileContent(t, log), fileContent(t, queue), g.members[i].Status().Mended
			harm()
			g.requireAllPulled(i)
			require.Equal(t, checksum(wantLog), checksum(fileContent(t, log)), name)
			require.Equal(t, checksum(wantQueue), checksum(fileContent(t, queue)), name)
			g.await("the count of "+name, func() bool { return g.members[i].Status().Mended > before })
		}
	}
}

func TestEachWayToReadRepairs(t *testing.T) {
	g := startGroup(t)
	put := g.store(with(t, "K", message.PropertyKeys, "key", message.PropertyTags, "tag"))
	g.requireEqual(0, 1, 2)
	s := g.members[1].Store()
	for name, read := range map[string]func() error{
		"Messages": func() error { return firstError(s.Messages("K", 0, put.QueueOffset)) },
		"Tail":     func() error { return firstError(s.Tail(t.Context(), "K", 0, put.QueueOffset)) },
		"Query": func() error {
			return firstError(s.Query(t.Context(), rocketstore.QueryRequest{Topic: "K", Key: "key"}))
		},
		"Records": func() error { return firstError((*assembly.Store)(s).Records(put.PhysicalOffset)) },
		"Lookup":  func() error { _, _, err := s.Lookup(put.MessageID()); return err },
	} {
		for _, at := range []int64{5, inBody} {
			g.flipLog(put.PhysicalOffset+at, 1)
			require.NoError(t, read(), name)
		}
	}
	_, err := (*assembly.Store)(s).MessageAt(put.PhysicalOffset + 1)
	require.ErrorIs(t, err, rocketstore.ErrNotFound)

	g.harmFile(g.queueFile(1, "K"), put.QueueOffset*consumequeue.UnitSize, consumequeue.UnitSize, zeroBytes)
	req := rocketstore.GetRequest{Topic: "K", Offset: put.QueueOffset, Filter: func(code int64) bool { return code != 0 }}
	g.await("the filtered message", func() bool {
		res, err := s.Get(t.Context(), req)
		defer res.Release()
		require.NoError(t, err)
		require.Equal(t, req.Offset+int64(len(res.Records)), res.Next)
		return len(res.Records) > 0
	})
}

func firstError[T any](values func(func(T, error) bool)) error {
	for _, err := range values {
		return err
	}
	return rocketstore.ErrNotFound
}

func TestMessageIsSkippedOnlyIfNoMemberHasIt(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 400)
	at, _ := g.recordPlace(7)
	lost, _ := g.recordPlace(9)
	g.cutRaftLog()
	require.NoError(t, g.members[2].Close(t.Context()))
	for _, m := range g.members[:2] {
		m.peerRepairs.writing.Lock() // no background pass repairs the first copy from the second
	}
	g.flipLog(at+inBody, 0, 1)
	g.flipLog(lost+inBody, 0, 1, 2)
	for _, m := range g.members[:2] {
		m.peerRepairs.writing.Unlock()
	}
	get := func(n int64) (int64, error) {
		res, err := g.members[0].Store().Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: n, Max: 1})
		res.Release()
		return res.Next, err
	}
	next, err := get(7)
	require.ErrorIs(t, err, rocketstore.ErrNotMended)
	require.NotErrorIs(t, err, rocketstore.ErrCorrupt)
	require.ErrorContains(t, err, g.opts[2].Self)
	require.EqualValues(t, 7, next)
	g.start(2)
	g.awaitVoters(2)
	_, err = get(7)
	require.NoError(t, err)
	next, err = get(9)
	require.ErrorIs(t, err, rocketstore.ErrCorrupt)
	require.EqualValues(t, 10, next)
}

func TestMembersWithDifferentDamageStartTogether(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, position := range map[string]int64{"body": inBody, "flag": 16} {
		t.Run(name, func(t *testing.T) {
			g := filledGroup(t, 30)
			var places [3]int64
			for i := range places {
				places[i], _ = g.recordPlace(int64(5 + 5*i))
			}
			g.cutRaftLog()
			g.kill(0, 1, 2)
			want := fileContent(t, segmentFile(g.opts[0].Dir, 0))[:30_000]
			for i, at := range places {
				g.flipLog(at+position, i)
			}
			g.start(0, 1, 2)
			g.requireEqual(0, 1, 2)
			require.True(t, bytes.HasPrefix(fileContent(t, segmentFile(g.opts[0].Dir, 0)), want))
		})
	}
}

func TestQueueThatLostItsEndWhileStoppedIsRepaired(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 30)
	g.put("Idle", 30)
	g.put("T", 400)
	g.cutRaftLog()
	require.NoError(t, g.members[2].Close(t.Context()))
	g.harmFile(g.queueFile(2, "Idle"), 400, 4096, zeroBytes)
	g.start(2)
	g.requireEqual(2)
}

func TestBackgroundPassRepairsWhatNoReaderNotices(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 130)
	last := g.store(with(t, "T", "color", "green"))
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
	want := map[string][]byte{}
	for i, m := range g.members {
		m.mu.Lock()
		delete(m.state.Sums, 0) // as in a founder's old segment
		m.mu.Unlock()
		for _, name := range []string{segmentFile(m.opts.Dir, 0), segmentFile(m.opts.Dir, 1), segmentFile(m.opts.Dir, 2), g.queueFile(i, "T")} {
			want[name] = fileContent(t, name)
		}
	}
	for i := range g.members {
		g.flipLog(16+int64(i), i)
		g.flipLog(2*testSegment-1-int64(i), i)
		g.harmFile(g.queueFile(i, "T"), 59, 1, flipBits)
		g.harmFile(g.queueFile(i, "T"), 100, consumequeue.UnitSize, func(b []byte) { consumequeue.Filler().AppendTo(b[:0]) })
	}
	g.flipLog(last.PhysicalOffset+int64(last.Size)-3, 0, 1)
	for name, b := range want {
		g.await("a sound "+name, func() bool { return bytes.Equal(b, fileContent(t, name)) })
	}
}

func TestBackgroundPassBringsNoDeletedTopicBack(t *testing.T) {
	g := newGroup(t)
	g.plain(0, func(s *rocketstore.Store) {
		require.NoError(t, g.putTo(s, "T", 5))
		require.NoError(t, (*assembly.Store)(s).DropQueue(t.Context(), "T", 0, testSegment))
		g.acked = nil
		require.NoError(t, g.putTo(s, "T", 2))
	})
	m := newMember(t.Context(), *g.opts[0])
	machine, err := m.openMember(t.Context(), m.opts.Dir, &m.opts.Store)
	require.NoError(t, err)
	defer func() { require.NoError(t, machine.Abandon()) }()
	_, end := machine.Bounds()
	files := m.peerRepairs.store.Load()
	_, err = files.CheckUnits(files.Log, peerrepair.Segment{End: end}.Span())
	require.NoError(t, err)
	require.Zero(t, m.peerRepairs.count.Load())
	g.requireAcked((*rocketstore.Store)(machine))
}

type countingProducer struct{ asked *atomic.Int64 }

func (p countingProducer) Check(context.Context, rocketstore.CheckRequest) error {
	p.asked.Add(1)
	return nil
}

func TestDamagedDelayedAndPreparedMessagesArrive(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, line := range []string{"3.1", "5.3"} {
		t.Run(line, func(t *testing.T) {
			var now, asked atomic.Int64
			now.Store(1_800_000_000_000)
			g := startGroup(t, func(_ int, o *Options) {
				o.Store.Now, o.Store.Dialect = now.Load, line
				o.Store.Checks = rocketstore.Checks{Checker: countingProducer{&asked}, Every: 50 * time.Millisecond, MinAge: time.Second}
			})
			delayed, ended, open := g.store(with(t, "D", message.PropertyDelay, "1")), g.store(prepared(t, "E")), g.store(prepared(t, "O"))
			g.requireEqual(0, 1, 2)
			g.flipLog(ended.PhysicalOffset+5, g.leader())
			require.Contains(t, []error{nil, rocketstore.ErrAlreadyEnded}, g.try(func(term *Term) error {
				_, err := term.Store().EndTransaction(t.Context(), rocketstore.TransactionEnd{
					ProducerGroup: "P", PreparedOffset: ended.PhysicalOffset, Number: ended.QueueOffset, Commit: true,
				})
				return err
			}))
			require.EqualValues(t, 1, g.queueEnd("E"))
			leader := g.leader()
			g.harmFile(g.queueFile(leader, names.ScheduleTopic), 0, consumequeue.UnitSize, zeroBytes)
			g.await("the unit", func() bool { return !mappedfile.AllZero(fileContent(t, g.queueFile(leader, names.ScheduleTopic))[:12]) })
			require.Zero(t, g.queueEnd("D"), "it is not due yet")
			g.flipLog(delayed.PhysicalOffset+inBody, leader)
			g.flipLog(open.PhysicalOffset+5, leader)
			g.await("the delivery and the check", func() bool {
				now.Add(5000) // a delivery that met the second damage while it repaired the first is tried again later
				return g.queueEnd("D") > 0 && asked.Load() > 0
			})
		})
	}
}
