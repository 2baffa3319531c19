package namesrv

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/network"
)

// Options configure a [Server]. The zero value, and nil, mean the defaults below: everything in memory.
//
// RocketMQ's other settings, such as orderMessageEnable or kvConfigPath, have no field. Set them with [Options.SetProperties].
type Options struct {
	// Home is the directory of the files, unless they have paths of their own. Empty: no files. Java: rocketmqHome.
	Home string

	// BindAddress and Port are the address to listen on; [Options.Address] joins them. The caller of Serve listens. Default
	// 127.0.0.1 and 9876; a negative port means any. Java: bindAddress, listenPort.
	BindAddress string
	Port        int

	// BrokerTimeout is the largest age of a broker's last report. Default 120 s.
	BrokerTimeout time.Duration
	// ScanEvery is the time between two searches for expired brokers; the first comes after 5 s. Default 10 s. Java 5.x:
	// scanNotActiveBrokerInterval (5 s there).
	ScanEvery time.Duration

	// TLS configures encrypted connections.
	TLS network.TLS
	// Logger receives changes of brokers, and problems. Default: discard.
	Logger *slog.Logger

	// Only SetProperties sets the rest.
	kvConfigPath    string // the file of the key-value configuration
	configStorePath string // the file for changes at run time (UPDATE_NAMESRV_CONFIG)
	orderMessages   bool   // adds a topic's entry in the key-value namespace ORDER_TOPIC_CONFIG to its route
	// deleteMissingTopics takes a broker out of the routes of the topics that its registration lacks. Otherwise they stay until the
	// topic is deleted here, or the broker leaves.
	deleteMissingTopics bool
	productEnvName      string // only printed; it is for clusterTest, which is not supported
	// waitForService makes the server refuse requests for routes during waitTime after its start, while the tables are incomplete.
	waitForService bool
	waitTime       time.Duration
	printEvery     time.Duration // how often the tables are printed at debug level
	idle           time.Duration // closes a connection without traffic, which counts as the end of its broker
	maxConns       int           // if one address has them all, others still get 16 each
	maxFrame       int           // bytes

	// Only tests set these.
	maxInflated int64            // limits a compressed registration after decompression, in bytes
	now         func() time.Time // the clock of the tables
}

// DefaultPort is the port where clients expect a name server.
const DefaultPort = 9876

func (o *Options) withDefaults() (Options, error) {
	d := *cmp.Or(o, &Options{})
	errs := []error{
		remedy.Default("BrokerTimeout", &d.BrokerTimeout, 120*time.Second),
		remedy.Default("ScanEvery", &d.ScanEvery, 10*time.Second),
	}
	if d.Port > 65535 {
		errs = append(errs, fmt.Errorf("port %d is above 65535", d.Port))
	}
	if _, err := remoting.TLSModeOf(&d.TLS, remoting.TLSDisabled); err != nil {
		errs = append(errs, err)
	}
	if d.Home != "" {
		d.kvConfigPath = cmp.Or(d.kvConfigPath, filepath.Join(d.Home, "namesrv", "kvConfig.json"))
		d.configStorePath = cmp.Or(d.configStorePath, filepath.Join(d.Home, "namesrv", "namesrv.properties"))
	}
	d.productEnvName = cmp.Or(d.productEnvName, "center")
	d.BindAddress = cmp.Or(d.BindAddress, "127.0.0.1")
	d.Port = max(cmp.Or(d.Port, DefaultPort), 0)
	d.waitTime = cmp.Or(d.waitTime, 45*time.Second)
	d.printEvery = cmp.Or(d.printEvery, 10*time.Minute)
	d.idle = cmp.Or(d.idle, 120*time.Second)
	d.maxConns = cmp.Or(d.maxConns, 10_000)
	d.maxFrame = cmp.Or(d.maxFrame, remoting.MaxFrame)
	d.maxInflated = cmp.Or(d.maxInflated, 64<<20)
	d.Logger = words.ShortLogger(cmp.Or(d.Logger, slog.New(slog.DiscardHandler)))
	if d.now == nil {
		d.now = time.Now
	}
	return d, errors.Join(errs...)
}
