package broker_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/replica"
)

func TestAFileOfRulesAloneIsEnforced(t *testing.T) {
	o, _ := guarded(t)
	o.ACL, o.HA = false, true
	b := onLoopback(t, o)
	resp, err := newClient(t).Call(t.Context(), b.Addr(), sendOf("T", "x"))
	require.NoError(t, err)
	require.NotEqual(t, remoting.Success, resp.Code)
	c := &replica.Copy{Master: b.Addr(), Dir: t.TempDir(), UntilCaughtUp: true, Credentials: &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"}}
	require.ErrorContains(t, c.Run(t.Context()), "no open HA port")
}

func TestAProtectionThatIsSetInPartIsRefused(t *testing.T) {
	const required = " tls.server.need.client.auth=require"
	for list, want := range map[string]string{
		"aclFile=acl.yml aclEnable=false":                             "remove one",
		"tls.server.mode=permissive" + required:                       "set tls.server.mode=enforcing",
		"tls.server.mode=disabled" + required:                         "set tls.server.mode=enforcing",
		"tls.server.mode=permissive tls.server.authClient=true":       "set tls.server.mode=enforcing",
		"tls.server.authClient=true tls.server.need.client.auth=none": "checks nothing",
		"tls.server.need.client.auth=required":                        "not none, optional or require",
		"tls.server.trustCertPath=ca.crt":                             "add" + required,
		required:                                                      "needs the certificates to trust",
	} {
		_, err := broker.New(t.Context(), new(withSettings(t, small("4.9"), list)))
		require.ErrorIs(t, err, broker.ErrOptions, list)
		require.ErrorContains(t, err, want, list)
	}
	for want, settings := range map[string]network.TLS{
		"enforcing":          {Mode: "permissive", Config: &tls.Config{ClientAuth: tls.RequireAnyClientCert}},
		"replaces":           {ClientAuth: "require", Config: &tls.Config{}},
		"GetConfigForClient": {Config: &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, nil }}},
	} {
		_, err := (&broker.Options{TLS: settings}).Properties()
		require.ErrorContains(t, err, want)
	}
}

// remoteListener claims an address beyond loopback.
type remoteListener struct{ net.Listener }

func (remoteListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

func TestBeyondLoopbackABrokerNeedsRulesOrTheWordOfItsOperator(t *testing.T) {
	const line = "\n    aclEnable=false\n"
	for _, host := range []string{"0.0.0.0", "::", "192.0.2.1"} {
		o := withSettings(t, small("4.9"), "listenPort=0 brokerIP1=127.0.0.1 aclEnable= bindAddress="+host)
		_, err := broker.Start(t.Context(), &o)
		require.ErrorIs(t, err, broker.ErrOptions)
		require.ErrorContains(t, err, line)
		for _, decision := range []string{"aclEnable=false", "aclFile=acl.yml"} {
			_, err := new(withSettings(t, o, decision)).Properties()
			require.NoError(t, err)
		}
	}
	b, err := broker.New(t.Context(), new(small("4.9")))
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.ErrorContains(t, b.Serve(t.Context(), remoteListener{l}), line)
	require.NoError(t, b.Shutdown(t.Context()))
}

func TestTheHAPortIsClosedUntilASettingAsksForIt(t *testing.T) {
	for list, open := range map[string]bool{
		"": false, "brokerRole= haListenPort=": false, "haEnable=true": true, "brokerRole=ASYNC_MASTER": true, "brokerRole=SYNC_MASTER": true,
		"haListenPort=10912": true, "haEnable=false brokerRole=ASYNC_MASTER": false, "haListenPort=10912 haEnable=false": false,
	} {
		require.Equal(t, open, withSettings(t, broker.Options{}, list).HA, list)
	}
}
