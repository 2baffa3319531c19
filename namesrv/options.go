package namesrv

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/network"
)

// Options configure a [Server]. The zero value, and nil, mean the defaults below: everything in memory.
type Options struct {
	// Home is the directory of the files, unless they have paths of their own. Empty: no files. Java: rocketmqHome.
	Home string
	// KVConfigPath is the file of the key-value configuration. Default $Home/namesrv/kvConfig.json. Java: kvConfigPath.
	KVConfigPath string
	// ConfigStorePath is the file for changes at run time (UPDATE_NAMESRV_CONFIG). Default $Home/namesrv/namesrv.properties. Java:
	// configStorePath.
	ConfigStorePath string
	// BindAddress and Port are the address to listen on; [Options.Address] joins them. The caller of Serve listens. Default
	// 127.0.0.1 and 9876; a negative port means any. Java: bindAddress, listenPort.
	BindAddress string
	Port        int
	// OrderMessages adds the order configuration of a topic to its route. The configuration is in the key-value namespace
	// ORDER_TOPIC_CONFIG. Java: orderMessageEnable.
	OrderMessages bool
	// DeleteMissingTopics takes a broker out of the routes of the topics that its registration lacks. Otherwise they stay until the
	// topic is deleted here, or the broker leaves. Java 5.x: deleteTopicWithBrokerRegistration.
	DeleteMissingTopics bool
	// ProductEnvName is only printed. Default "center". Java: productEnvName, for clusterTest, which is not supported.
	ProductEnvName string
	// WaitForService makes the server refuse requests for routes during WaitTime after its start, while the tables are
	// incomplete. Java 5.x: needWaitForService, waitSecondsForService (45 s).
	WaitForService bool
	WaitTime       time.Duration
	// BrokerTimeout is the largest age of a broker's last report. Default 120 s.
	BrokerTimeout time.Duration
	// ScanEvery is the time between two searches for expired brokers; the first comes after ScanFirst. Default 10 s and 5
	// s. Java 5.x: scanNotActiveBrokerInterval (5 s there).
	ScanEvery, ScanFirst time.Duration
	// PrintEvery is how often the tables are printed at debug level. Default 10 min.
	PrintEvery time.Duration
	// Idle closes a connection without traffic, which counts as the end of its broker. Default 120 s. Java:
	// serverChannelMaxIdleTimeSeconds.
	Idle time.Duration
	// MaxConns limits the connections. If one address has them all, others still get 16 each. Default 10 000.
	MaxConns int
	// MaxFrame limits a frame in bytes. Default 16 MiB. Java: com.rocketmq.remoting.frameMaxLength.
	MaxFrame int
	// MaxInflated limits a compressed registration after decompression in bytes. Default 64 MiB.
	MaxInflated int64
	// TLS configures encrypted connections.
	TLS network.TLS
	// Now is the clock of the tables. Default time.Now.
	Now func() time.Time
	// Events is called after a broker has come or gone and the tables have changed, from several goroutines. It may be nil.
	Events func(Event)
	// Logger receives changes of brokers, and problems. Default: discard.
	Logger *slog.Logger
}

// DefaultPort is the port where clients expect a name server.
const DefaultPort = 9876

func (o *Options) withDefaults() (Options, error) {
	var d Options
	if o != nil {
		d = *o
	}
	var errs []error
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"WaitTime", int64(d.WaitTime)},
		{"BrokerTimeout", int64(d.BrokerTimeout)},
		{"ScanEvery", int64(d.ScanEvery)},
		{"ScanFirst", int64(d.ScanFirst)},
		{"PrintEvery", int64(d.PrintEvery)},
		{"Idle", int64(d.Idle)},
		{"MaxConns", int64(d.MaxConns)},
		{"MaxFrame", int64(d.MaxFrame)},
		{"MaxInflated", d.MaxInflated},
	} {
		if v.value < 0 {
			errs = append(errs, fmt.Errorf("%s %d is negative", v.name, v.value))
		}
	}
	if d.Port > 65535 {
		errs = append(errs, fmt.Errorf("port %d is above 65535", d.Port))
	}
	if _, err := remoting.TLSModeOf(&d.TLS, remoting.TLSDisabled); err != nil {
		errs = append(errs, err)
	}
	if d.Home != "" {
		d.KVConfigPath = cmp.Or(d.KVConfigPath, filepath.Join(d.Home, "namesrv", "kvConfig.json"))
		d.ConfigStorePath = cmp.Or(d.ConfigStorePath, filepath.Join(d.Home, "namesrv", "namesrv.properties"))
	}
	d.ProductEnvName = cmp.Or(d.ProductEnvName, "center")
	d.BindAddress = cmp.Or(d.BindAddress, "127.0.0.1")
	d.Port = max(cmp.Or(d.Port, DefaultPort), 0)
	d.WaitTime = cmp.Or(d.WaitTime, 45*time.Second)
	d.BrokerTimeout = cmp.Or(d.BrokerTimeout, 120*time.Second)
	d.ScanEvery = cmp.Or(d.ScanEvery, 10*time.Second)
	d.ScanFirst = cmp.Or(d.ScanFirst, 5*time.Second)
	d.PrintEvery = cmp.Or(d.PrintEvery, 10*time.Minute)
	d.Idle = cmp.Or(d.Idle, 120*time.Second)
	d.MaxConns = cmp.Or(d.MaxConns, 10_000)
	d.MaxFrame = cmp.Or(d.MaxFrame, remoting.MaxFrame)
	d.MaxInflated = cmp.Or(d.MaxInflated, 64<<20)
	d.Logger = words.ShortLogger(cmp.Or(d.Logger, slog.New(slog.DiscardHandler)))
	if d.Now == nil {
		d.Now = time.Now
	}
	return d, errors.Join(errs...)
}
