package broker_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/replica"
)

// startHAMaster starts a broker with one message on free ports.
func startHAMaster(t *testing.T, settings string) *broker.Broker {
	o := &broker.Options{Name: "b", Port: -1, HA: true, Store: rocketstore.Options{
		FS: memfs.New(), SegmentSize: 1 << 16, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 64,
	}}
	unknown, err := o.SetProperties(settings)
	require.NoError(t, err)
	require.Empty(t, unknown)
	b, err := broker.Start(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Shutdown(context.Background())) })
	_, err = b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("hello")})
	require.NoError(t, err)
	return b
}

func TestTheHAPortBypassesNoProtection(t *testing.T) {
	file := filepath.Join(t.TempDir(), "acl.yml")
	require.NoError(t, os.WriteFile(file, []byte("accounts: [{accessKey: operator, secretKey: change-me, admin: true}]"), 0o600))
	acl := "aclEnable=true\naclFile=" + filepath.ToSlash(file) + "\n"
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	const closed = "no open HA port: start it with haEnable=true"
	for name, tt := range map[string]struct{ settings, want string }{
		"open":         {"", ""},
		"off":          {"haEnable=false", closed},
		"taken":        {fmt.Sprint("haListenPort=", taken.Addr().(*net.TCPAddr).Port), closed},
		"access rules": {acl, closed},
		"TLS":          {"tls.server.mode=enforcing", closed},
		"listed":       {acl + "haAllowedAddresses=192.0.2.0/24, 127.0.0.1", ""},
		"not listed":   {acl + "haAllowedAddresses=192.0.2.0/24", "does the master allow this address?"},
	} {
		t.Run(name, func(t *testing.T) {
			b := startHAMaster(t, tt.settings)
			c := &replica.Copy{
				Master: b.Addr(), Store: rocketstore.Options{FS: memfs.New()}, UntilCaughtUp: true,
				Credentials: &network.Credentials{AccessKey: "operator", SecretKey: "change-me"},
			}
			if name == "TLS" {
				c.TLS = &tls.Config{InsecureSkipVerify: true} // the broker made its own certificate
			}
			err := c.Run(t.Context())
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				require.Zero(t, c.Status().Synced)
			} else {
				require.NoError(t, err)
				require.Equal(t, b.Stats().LogEnd, c.Status().Synced)
			}
		})
	}
	_, err = new(broker.Options).SetProperties("haAllowedAddresses=10.0.3.*")
	require.ErrorContains(t, err, "not an IP address or a network")
}

func TestASlaveFindsTheRegisteredHAPortAndIsListed(t *testing.T) {
	registered := make(chan string, 100)
	names, err := remoting.NewServer(&remoting.ServerOptions{Handler: func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
		if req.Code == remoting.RegisterBroker {
			registered <- strings.Clone(req.Fields.Get("haServerAddr"))
		}
		return req.Reply(remoting.Success)
	}})
	require.NoError(t, err)
	t.Cleanup(names.Close)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = names.Serve(context.Background(), l) }()
	b := startHAMaster(t, "brokerIP2=localhost\nnamesrvAddr="+l.Addr().String())
	client, err := remoting.NewClient(nil)
	require.NoError(t, err)
	defer client.Close()
	bodyOf := func(req *remoting.Command) string {
		resp, err := client.Call(t.Context(), b.Addr(), req)
		require.NoError(t, err)
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		return string(resp.Body)
	}
	addr := <-registered
	require.Contains(t, addr, "localhost:")
	change := remoting.NewRequest(remoting.UpdateBrokerConfig)
	change.Body = []byte("brokerPermission=4")
	bodyOf(change)
	require.Equal(t, addr, <-registered, "a registration after a change")

	slave, err := net.Dial("tcp4", addr)
	require.NoError(t, err)
	defer slave.Close()
	end := b.Stats().LogEnd
	require.NoError(t, binary.Write(slave, binary.BigEndian, []int64{end, end}))
	require.Eventually(t, func() bool { f := b.Followers(); return len(f) == 1 && f[0].Acknowledged == end }, time.Minute, time.Millisecond)
	require.Contains(t, bodyOf(remoting.NewRequest(remoting.GetBrokerHAStatus)),
		fmt.Sprintf(`{"addr":"%s","diff":0,"inSync":true,"slaveAckOffset":%d,`, slave.LocalAddr(), end))
	require.JSONEq(t, `{"messageRequestModeMap":{}}`, bodyOf(remoting.NewRequest(remoting.GetAllRequestModes)))
	require.Equal(t, string(make([]byte, 56)), bodyOf(remoting.NewRequest(remoting.GetTimerCheckpoint)))
	require.Contains(t, bodyOf(remoting.NewRequest(remoting.GetTimerMetrics)), `"timingCount":{}`)
	require.NoError(t, slave.Close())
	require.Eventually(t, func() bool { return b.Stats().Followers == 0 }, time.Minute, time.Millisecond)
}

func TestAProtectedHAPortFeedsOnlyCopiesWithItsSecret(t *testing.T) {
	longtest.Only(t)
	secret := func(word string) network.Protection {
		file := filepath.Join(t.TempDir(), word)
		require.NoError(t, os.WriteFile(file, []byte(strings.Repeat(word, 8)), 0o600))
		return network.Protection{SecretFile: filepath.ToSlash(file)}
	}
	right, wrong := secret("sesame"), secret("barley")
	b := startHAMaster(t, "tls.server.mode=enforcing\nhaSecretFile="+right.SecretFile)
	anyServer := &tls.Config{InsecureSkipVerify: true} // the broker made its own certificate
	for p, want := range map[network.Protection]error{right: nil, wrong: replica.ErrCredentials, {}: replica.ErrCredentials} {
		c := &replica.Copy{Master: b.Addr(), Store: rocketstore.Options{FS: memfs.New()}, UntilCaughtUp: true, TLS: anyServer, Protection: p}
		require.ErrorIs(t, c.Run(t.Context()), want)
		require.Equal(t, want == nil, c.Status().Synced > 0)
	}
	c := &replica.Copy{Master: startHAMaster(t, "").Addr(), Store: rocketstore.Options{FS: memfs.New()}, Protection: right}
	require.ErrorContains(t, c.Run(t.Context()), "is not protected")

	client, err := remoting.NewClient(&remoting.ClientOptions{TLS: anyServer})
	require.NoError(t, err)
	defer client.Close()
	for _, text := range []string{"haSecretFile=", "haSecretFile=" + wrong.SecretFile, "haTLSDir=x", "haProtected=false"} {
		change := remoting.NewRequest(remoting.UpdateBrokerConfig)
		change.Body = []byte(text)
		resp, err := client.Call(t.Context(), b.Addr(), change)
		require.NoError(t, err)
		require.NotEqual(t, remoting.Success, resp.Code, text)
	}
	resp, err := client.Call(t.Context(), b.Addr(), remoting.NewRequest(remoting.GetBrokerConfig))
	require.NoError(t, err)
	require.NotContains(t, string(resp.Body), "sesame")

	_, rest, _ := strings.Cut(string(resp.Body), "haListenPort=")
	slave, err := net.Dial("tcp", "127.0.0.1:"+strings.Fields(rest)[0])
	require.NoError(t, err)
	defer slave.Close()
	require.NoError(t, binary.Write(slave, binary.BigEndian, int64(0)))
	_, err = slave.Read(make([]byte, 1))
	require.Error(t, err, "a RocketMQ slave receives nothing")
}

func TestOptionsThatGuardTheHAPortAskForItOutsideAGroup(t *testing.T) {
	allowed := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	for name, tt := range map[string]struct {
		o        broker.Options
		settings string
		want     bool
	}{
		"nothing":         {},
		"a list":          {o: broker.Options{HAAllowed: allowed}, want: true},
		"a secret":        {o: broker.Options{HAProtection: network.Protection{SecretFile: "secret"}}, want: true},
		"a setting":       {settings: "haTLSDir=folder", want: true},
		"an explicit no":  {o: broker.Options{HAAllowed: allowed}, settings: "haEnable=false"},
		"a group's guard": {o: broker.Options{HAAllowed: allowed, Peers: []string{"127.0.0.1:10911"}}},
	} {
		_, err := tt.o.SetProperties(tt.settings)
		require.NoError(t, err, name)
		text, err := tt.o.Properties()
		require.NoError(t, err, name)
		require.Contains(t, text, fmt.Sprintf("haEnable=%t\n", tt.want), name)
	}
}
