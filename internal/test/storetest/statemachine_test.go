package storetest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// agreeingGroup applies every change at once, and records what each held.
type agreeingGroup struct {
	grouptest.SharesOnlyTheLog
	machine *assembly.Store
	next    map[string]int64
	changes chan string
	full    bool // a change fails after its first record
}

func (g *agreeingGroup) SaveTable(config.Table) error { return nil }

func (g *agreeingGroup) Expire(int64, *kept.List) error {
	g.changes <- "expire"
	return nil
}

func (g *agreeingGroup) Append(_ context.Context, c *assembly.Change) error {
	s, from, held := (*rocketstore.Store)(g.machine), 0, ""
	for _, to := range c.Ends {
		r, _ := commitlog.Decode(c.Records[from:])
		_, end := s.Bounds()
		b, res := commitlog.AppendPlaced(nil, c.Records[from:to], end, s.Layout().SegmentSize, time.Now().UnixMilli(), g.next[string(r.Topic)])
		if err := (*assembly.Store)(s).AppendRaw(context.Background(), end, b); err != nil {
			return err
		}
		if g.full {
			return rocketstore.ErrDiskFull
		}
		g.next[string(r.Topic)]++
		c.Results, from, held = append(c.Results, res), to, held+" "+string(r.Topic)
	}
	if c.Delay != nil {
		g.machine.SetDelay(*c.Delay)
		held += " progress"
	}
	g.changes <- strings.TrimSpace(held)
	return nil
}

func TestStateMachineChangesOnlyThroughItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &agreeingGroup{next: map[string]int64{}, changes: make(chan string, 100)}
		var err error
		g.machine, err = grouptest.Open(t.Context(), "", &rocketstore.Options{
			FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true, Retention: rocketstore.Retention{MaxBytes: 1},
		}, g)
		require.NoError(t, err)
		s := (*rocketstore.Store)(g.machine)
		defer func() { require.NoError(t, s.Close(context.Background())) }()
		put := func(properties ...string) rocketstore.PutResult {
			p, err := message.NewProperties(properties...)
			require.NoError(t, err)
			res, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 1000), Properties: p})
			require.NoError(t, err)
			<-g.changes
			return res
		}
		half := put(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "P")
		_, err = s.EndTransaction(t.Context(), rocketstore.TransactionEnd{ProducerGroup: "P", PreparedOffset: half.PhysicalOffset, Commit: true})
		require.NoError(t, err)
		require.Equal(t, "T "+names.OpTopic, <-g.changes)
		put(message.PropertyDelay, "1")
		put(message.PropertyDelay, "1")
		time.Sleep(2*time.Minute + 2*time.Second)
		require.Empty(t, g.changes, "a follower neither delivers nor deletes")
		go g.machine.Lead(t.Context())
		require.Equal(t, "T T progress", <-g.changes)
		require.Equal(t, "expire", <-g.changes)
	})
}

func TestRestoredOffsetAfterAGapOutlastsTheGroup(t *testing.T) {
	opts := &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true}
	putAlone := func() int64 {
		s, err := rocketstore.Open("", opts)
		require.NoError(t, err)
		res, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		return res.QueueOffset
	}
	require.Zero(t, putAlone())
	m, err := grouptest.Open(t.Context(), "", opts, &agreeingGroup{})
	require.NoError(t, err)
	require.NoError(t, m.Restore(t.Context(), assembly.State{Next: map[string]map[int32]int64{"T": {0: 5}}}))
	require.NoError(t, (*rocketstore.Store)(m).Close(t.Context()))
	require.EqualValues(t, 5, putAlone())
}

func TestAMemberThatStopsWithinAChangeRepeatsNothingAlone(t *testing.T) {
	for name, m := range map[string]message.Message{
		"commit":   {Topic: "T", SysFlag: message.FlagPrepared, Properties: "PGROUP\x01G"},
		"delivery": {Topic: "T", Properties: "DELAY\x011"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opts := &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true}
				g := &agreeingGroup{next: map[string]int64{}, changes: make(chan string, 100)}
				var err error
				g.machine, err = grouptest.Open(t.Context(), "", opts, g)
				require.NoError(t, err)
				s := (*rocketstore.Store)(g.machine)
				res, err := s.Put(t.Context(), &m)
				require.NoError(t, err)
				g.full = true
				go g.machine.Lead(t.Context())
				_, err = s.EndTransaction(t.Context(), endOf(res, true))
				require.Error(t, err)
				arrived := func() int64 {
					q, _ := s.Queue("T", 0)
					return q.Max
				}
				for arrived() == 0 {
					time.Sleep(time.Millisecond)
				}
				require.NoError(t, s.Close(t.Context()))

				s, err = rocketstore.Open("", opts)
				require.NoError(t, err)
				defer func() { require.NoError(t, s.Close(context.Background())) }()
				_, _ = s.EndTransaction(t.Context(), endOf(res, true)) // only what it stores matters
				time.Sleep(time.Minute)
				require.EqualValues(t, 1, arrived())
			})
		})
	}
}

// blockingChecker reports the start and the end of each question, which lasts until its context ends.
type blockingChecker chan error

func (c blockingChecker) Check(ctx context.Context, _ rocketstore.CheckRequest) error {
	c <- nil
	<-ctx.Done()
	c <- ctx.Err()
	return nil
}

func TestAMemberChecksOnlyWhileItLeadsAndIsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, asked := &agreeingGroup{next: map[string]int64{}, changes: make(chan string, 100)}, make(blockingChecker, 100)
		var err error
		g.machine, err = grouptest.Open(t.Context(), "", &rocketstore.Options{
			FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true, Checks: rocketstore.Checks{Checker: asked},
		}, g)
		require.NoError(t, err)
		_, err = (*rocketstore.Store)(g.machine).Put(t.Context(), &message.Message{Topic: "T", SysFlag: message.FlagPrepared, Properties: "PGROUP\x01P"})
		require.NoError(t, err)
		for range 2 {
			time.Sleep(5 * time.Minute)
			require.Empty(t, asked)
			term, end := context.WithCancel(t.Context())
			go g.machine.Lead(term)
			require.NoError(t, <-asked)
			end()
			require.ErrorIs(t, <-asked, context.Canceled)
		}
		go g.machine.Lead(t.Context())
		require.NoError(t, <-asked)
		require.NoError(t, (*rocketstore.Store)(g.machine).Close(t.Context()))
		require.Len(t, asked, 1, "Close waits for the question")
	})
}

func TestAMemberCannotBeReadOnly(t *testing.T) {
	_, err := grouptest.Open(t.Context(), "", &rocketstore.Options{FS: memfs.New(), ReadOnly: true}, &agreeingGroup{})
	require.ErrorIs(t, err, rocketstore.ErrOptions)
	require.ErrorContains(t, err, "a member of a group cannot be ReadOnly")
}
