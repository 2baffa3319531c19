package ownaddr_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/replicated"
)

// fakeDNS gives every name one IPv4 address, or none. It replaces the resolver of the process, which is why these tests
// of brokers are in this package.
type fakeDNS struct{ ip atomic.Value }

func newFakeDNS(t *testing.T, ip string) *fakeDNS {
	d, before := &fakeDNS{}, net.DefaultResolver
	d.ip.Store(ip)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go d.answer(far)
		return near, nil
	}}
	t.Cleanup(func() { net.DefaultResolver = before })
	return d
}

func (d *fakeDNS) answer(conn net.Conn) {
	defer conn.Close()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	msg := make([]byte, size)
	if _, err := io.ReadFull(conn, msg); err != nil {
		return
	}
	msg = msg[:12+bytes.IndexByte(msg[12:], 0)+5] // the header and the question
	copy(msg[2:], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
	if ip := net.ParseIP(d.ip.Load().(string)).To4(); ip != nil && msg[len(msg)-3] == 1 {
		msg[7] = 1 // one answer of type A
		msg = append(append(msg, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), ip...)
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(msg))), msg...))
}

// onWaiting is a log's output. It is called when a member logs that it waits for its name.
type onWaiting func()

func (f onWaiting) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("its own DNS name")) && bytes.Contains(line, []byte("b0.test")) {
		f()
	}
	return len(line), nil
}

func options(t *testing.T, waiting onWaiting) *broker.Options {
	self := strings.Replace(testport.Addr(t), "127.0.0.1", "b0.test", 1)
	return &broker.Options{
		Name: "shop", Dir: t.TempDir(), Peers: []string{self}, Self: self, ElectionTimeout: 100 * time.Millisecond,
		Store:  rocketstore.Options{SegmentSize: 1 << 16, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 64},
		Logger: slog.New(slog.NewTextHandler(waiting, nil)),
	}
}

func TestAMemberWaitsForItsNameAndThenLeadsWithoutIt(t *testing.T) {
	for name, tt := range map[string]struct {
		first, bind string
		findsSelf   bool
	}{
		"late":                {},
		"late, bound":         {bind: "127.0.0.1"},
		"late, without self":  {findsSelf: true},
		"stale":               {first: "192.0.2.1"},
		"stale, without self": {first: "192.0.2.1", findsSelf: true},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "late" {
				longtest.Only(t)
			}
			dns := newFakeDNS(t, tt.first)
			o := options(t, func() { dns.ip.Store("127.0.0.1") })
			o.BindAddress = tt.bind
			if tt.findsSelf {
				o.Self = ""
			}
			m, err := broker.StartMember(t.Context(), o)
			require.NoError(t, err)
			defer func() { require.NoError(t, m.Shutdown(t.Context())) }()
			require.Equal(t, "127.0.0.1", dns.ip.Swap(""))
			require.Eventually(t, func() bool { return m.Broker() != nil || m.Err() != nil }, time.Minute, time.Millisecond)
			require.NoError(t, m.Err())
		})
	}
}

func TestAStoreWithoutABrokerWaitsForItsName(t *testing.T) {
	longtest.Only(t)
	dns := newFakeDNS(t, "")
	o := options(t, func() { dns.ip.Store("127.0.0.1") })
	m, err := replicated.Start(t.Context(), &replicated.Options{Name: o.Name, Dir: o.Dir, Peers: o.Peers, Self: o.Self, Store: o.Store, Logger: o.Logger})
	require.NoError(t, err)
	require.NoError(t, m.Close(t.Context()))
}

func TestTheWaitEndsWithItsContextAndHidesNoMistake(t *testing.T) {
	newFakeDNS(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o := options(t, onWaiting(cancel))
	_, err := broker.StartMember(ctx, o)
	require.ErrorIs(t, err, context.Canceled)
	o.BindAddress = "127.0.0.256"
	_, err = broker.StartMember(t.Context(), o)
	require.ErrorContains(t, err, "want an IP address or a host name")
	o.Name, o.Self = "", ""
	_, err = broker.StartMember(t.Context(), o)
	require.ErrorContains(t, err, "need one name")
}
