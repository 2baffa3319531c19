//go:build interop

package interop_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/namesrv"
)

func TestANewGroupOfASpringApplicationGetsEarlierMessages(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, starter := range []wireLine{{version: "2.2.3", module: "spring22"}, {version: "2.3.6", module: "spring23"}} {
		t.Run(starter.version, func(t *testing.T) {
			ns := startOurs(t, namesrv.Options{})
			b := startOurBroker(t, broker.Options{Name: "broker-a", Port: 10911, NameServers: []string{ns.addr}, Dir: t.TempDir()})
			sendPaidOrder(t, b.broker.Addr(), "earlier")
			app := starter.startJava(t, t.TempDir(), false, "rocketstore.interop.SpringShop",
				"--rocketmq.name-server="+ns.addr, "--rocketmq.producer.group=Shop", "--logging.level.root=error")
			for _, want := range []string{"received earlier", "received later"} {
				eventually(t, answerTime, app, want, func() bool { return strings.Contains(app.log.String(), want) })
			}
			require.NotContains(t, app.log.String(), "received unpaid")
		})
	}
}
