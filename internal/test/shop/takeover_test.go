package shop_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/shop"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
)

func TestOurBrokerServesWhat55Served(t *testing.T) {
	for _, name := range golden.Newest {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			light := strings.HasPrefix(name, "lite")
			settings := "fileReservedTime=240000\ntransactionCheckInterval=100\ntransactionCheckMax=1000\n"
			if light {
				settings += "enableLmq=true\nenableMultiDispatch=true\n"
			}
			o := &broker.Options{Name: "broker-a", Port: -1, AdvertisedIP: "127.0.0.1", Dir: golden.UnpackNewest(t, name)}
			_, err := o.SetProperties(settings)
			require.NoError(t, err)
			b, err := broker.Start(t.Context(), o)
			if err != nil {
				require.ErrorContains(t, err, "storectl convert")
				o.Dir = converted(t, o.Dir)
				b, err = broker.Start(t.Context(), o)
				require.NoError(t, err)
			}
			defer func() { require.NoError(t, b.Shutdown(context.Background())) }()
			require.Eventually(t, func() bool {
				topics, _ := os.ReadFile(filepath.Join(o.Dir, "config", "topics.json"))
				return strings.Contains(string(topics), "%RETRY%workers_Jobs")
			}, time.Minute, 10*time.Millisecond, "RocketMQ would not serve the overdue jobs")
			client := shop.Dial(t, b.Addr())
			client.SendNew(light)
			client.Require(shop.Pending(golden.LoadNewest(t, name)))
		})
	}
}

func converted(t *testing.T, dir string) string {
	source, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	plain := filepath.Join(t.TempDir(), "plain")
	report, err := convert.Store(t.Context(), source, plain, nil)
	require.NoError(t, err)
	require.Empty(t, report.Lost)
	return plain
}
