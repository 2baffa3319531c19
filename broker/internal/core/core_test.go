package core

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

const testRules = `accounts:
- {accessKey: nobody, secretKey: s}
- {accessKey: user, secretKey: s, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB}
`

// lonelyHost is a broker without name servers.
type lonelyHost struct{ Host }

func (lonelyHost) TopicsChanged() {}

// inCore runs f in a synctest bubble, with a core whose store is in memory and whose access rules are testRules.
func inCore(t *testing.T, dialect string, f func(*testing.T, *Core)) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "plain_acl.yml")
	require.NoError(t, os.WriteFile(file, []byte(testRules), 0o600))
	rules, err := acl.Open(file)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		c := New(t.Context(), &Config{
			Host: lonelyHost{}, ACL: rules, Admission: admission.NewSends(0), Logger: slog.New(slog.DiscardHandler),
			Address: message.HostFrom(netip.MustParseAddrPort("127.0.0.1:10911")),
			Settings: &Settings{
				Cluster: "cluster", Name: "broker", Region: "region", TraceTopicName: names.TraceTopic, Permission: 6, DefaultTopicQueues: 1,
				MaxHeld: 1, CountInMemory: 32, BytesInMemory: 1 << 20, Memory: 1 << 30, MemoryRatio: 40,
			},
		})
		o := rocketstore.Options{
			FS: memfs.New(), Dialect: dialect, Sparse: true, SegmentSize: 8 << 20, QueueSegmentSize: 6000, IndexSlots: 100, IndexEntries: 400,
			StateSegmentSize: 2400, RedoSegmentSize: 2000,
		}
		c.Wire(&o)
		store, err := rocketstore.Open("", &o)
		require.NoError(t, err)
		require.NoError(t, c.Open(t.Context(), Storage{Store: store}))
		t.Cleanup(func() { require.NoError(t, errors.Join(c.Close(), store.Close(context.Background()))) })
		go c.Notify(t.Context())
		f(t, c)
	})
}

// fakeSession is a client without a socket.
type fakeSession struct {
	clients.Session
	changed chan string
}

func (*fakeSession) RemoteAddr() string               { return "127.0.0.1:7" }
func (s *fakeSession) RemoteAddrPort() netip.AddrPort { return netip.MustParseAddrPort(s.RemoteAddr()) }
func (*fakeSession) Done() <-chan struct{}            { return nil }

func (s *fakeSession) GroupChanged(_ context.Context, group string) error {
	s.changed <- group
	return nil
}

type wellFormed struct{}

func (wellFormed) Describe() Description { return Description{} }
func (wellFormed) Err() error            { return nil }

func (s *fakeSession) as(t *testing.T, c *Core, accessKey string) *Caller {
	t.Helper()
	who, err := c.Identify(s, accessKey, func(string, bool) error { return nil })
	require.NoError(t, err)
	who.Request = wellFormed{}
	return &who
}

func TestAMessageIsSentPulledRetriedAndCommittedWithoutASocket(t *testing.T) {
	inCore(t, "5.3", func(t *testing.T, c *Core) {
		ctx, session := t.Context(), &fakeSession{changed: make(chan string, 1)}
		user := func() *Caller { return session.as(t, c, "user") }
		pull := func(topic string) *Pull {
			p, err := c.Reads.Pull(ctx, user(), &PullRequest{Group: "G", Topic: topic, Wait: time.Minute})
			require.NoError(t, err)
			return p
		}
		read := func(p *Pull) commitlog.Record {
			pulled, err := p.Read(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, Found, pulled.Status, pulled.Reason)
			r, err := commitlog.Decode(pulled.Records)
			require.NoError(t, err)
			require.Equal(t, "hello", string(r.Body))
			return r
		}

		sent, err := c.Sends.Send(ctx, user(), &SendRequest{Topic: "T", DefaultTopic: names.AutoCreateTopic, DefaultQueues: 1, Body: []byte("hello")})
		require.NoError(t, err)
		_, err = c.Reads.Pull(ctx, user(), &PullRequest{Group: "G", Topic: "T"})
		require.Equal(t, refusal.NoSubscription, refusal.KindOf(err))
		consumer := &clients.Consumer{Group: "G", Subscriptions: map[string]*clients.Subscription{"T": {}, "%RETRY%G": {}}}
		require.NoError(t, c.Members.Join(ctx, user(), &Heartbeat{ClientID: "c", Consumers: []*clients.Consumer{consumer}}))
		require.Equal(t, "G", <-session.changed)
		first := read(pull("T"))
		require.Equal(t, sent.UniqueKey, first.Message().Property(message.PropertyUniqueKey))

		retries := pull("%RETRY%G")
		require.NoError(t, retries.Park())
		require.Equal(t, refusal.Busy, refusal.KindOf(pull("T").Park()))
		require.NoError(t, c.Retries.Retry(ctx, user(), &RetryRequest{Group: "G", Offset: first.PhysicalOffset, MaxRetries: -1}))
		require.True(t, retries.Wait(ctx))
		require.Equal(t, int32(1), read(retries).ReconsumeTimes)

		queue := names.Queue{Topic: "T"}
		require.NoError(t, c.Offsets.Commit(ctx, user(), CommitRequest{Group: "G", Queue: queue, Offset: 1}))
		offset, ok, err := c.Offsets.Committed(ctx, user(), "G", queue, true)
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, int64(1), offset)
	})
}

func TestAWaiterWakesOnlyForWhatItWants(t *testing.T) {
	inCore(t, "4.9", func(t *testing.T, c *Core) {
		for _, tt := range []struct {
			wish  waiting.Wish
			woken bool
		}{
			{waiting.Wish{Topic: "T", QueueID: 2, Tags: filter.ParseTags("a")}, true},
			{waiting.Wish{Topic: "T", QueueID: 2}, true},
			{waiting.Wish{Topic: "T", QueueID: 2, Tags: filter.ParseTags("b")}, false},
			{waiting.Wish{Topic: "U", QueueID: 2}, false},
			{waiting.Wish{Topic: "T", QueueID: 1}, false},
			{waiting.Wish{Topic: "T", QueueID: 2, From: 100}, false},
		} {
			w := c.waiting.Enter(share.Owner{}, tt.wish)
			_, err := c.store.Put(t.Context(), &message.Message{Topic: "T", QueueID: 2, Body: []byte("x"), Properties: "TAGS\x01a\x02"})
			require.NoError(t, err)
			time.Sleep(time.Second)
			require.Equal(t, tt.woken, len(w.Woken()) > 0, "%v", tt.wish)
			w.Leave()
		}
		require.Zero(t, c.Census().Waiting)
	})
}

func TestAFollowerSkipsNothingThatItCannotRead(t *testing.T) {
	for status, err := range map[rocketstore.GetStatus]error{
		rocketstore.OffsetTooSmall: nil, rocketstore.MessageWasRemoving: nil, rocketstore.NoMatchedMessage: rocketstore.ErrCorrupt,
	} {
		res := &rocketstore.GetResult{Status: status, Next: 7, Max: 9}
		require.False(t, isPlain(res, err))
		pulled, err := keepOffset(3, res, err)
		require.Equal(t, refusal.Unavailable, refusal.KindOf(err))
		require.Zero(t, pulled)
	}
}
