package namesrv

import (
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/network"
)

// supportedSettings returns the properties in the order in which they are printed. The first names are Java's; those after
// brokerTimeoutMillis are our own. The name servers of a product environment (clusterTest) and encrypted keys are not
// supported.
func supportedSettings() []properties.Setting[Options] {
	text := properties.Text[Options]
	live := func(name string, field func(*Options) *bool) properties.Setting[Options] {
		return properties.Live(properties.Bool(name, false, field))
	}
	return slices.Concat([]properties.Setting[Options]{
		text("rocketmqHome", func(o *Options) *string { return &o.Home }),
		text("kvConfigPath", func(o *Options) *string { return &o.kvConfigPath }),
		text("configStorePath", func(o *Options) *string { return &o.configStorePath }),
		text("productEnvName", func(o *Options) *string { return &o.productEnvName }),
		properties.Ignored[Options]("clusterTest", "false"),
		text("bindAddress", func(o *Options) *string { return &o.BindAddress }),
		properties.Port("listenPort", func(o *Options) *int { return &o.Port }),
		live("orderMessageEnable", func(o *Options) *bool { return &o.orderMessages }),
		live("deleteTopicWithBrokerRegistration", func(o *Options) *bool { return &o.deleteMissingTopics }),
		live("needWaitForService", func(o *Options) *bool { return &o.waitForService }),
		properties.Time("waitSecondsForService", time.Second, func(o *Options) *time.Duration { return &o.waitTime }),
		properties.Time("scanNotActiveBrokerInterval", time.Millisecond, func(o *Options) *time.Duration { return &o.ScanEvery }),
		properties.Time("serverChannelMaxIdleTimeSeconds", time.Second, func(o *Options) *time.Duration { return &o.idle }),
	}, remoting.TLSProperties(func(o *Options) *network.TLS { return &o.TLS }), []properties.Setting[Options]{
		properties.Time("brokerTimeoutMillis", time.Millisecond, func(o *Options) *time.Duration { return &o.BrokerTimeout }),
		properties.Time("printIntervalMillis", time.Millisecond, func(o *Options) *time.Duration { return &o.printEvery }),
		properties.Number("maxConnections", 1, math.MaxInt32, func(o *Options) *int { return &o.maxConns }),
		properties.Number("frameMaxLength", 1, math.MaxInt32, func(o *Options) *int { return &o.maxFrame }),
	})
}

// SetProperties reads the text of a .properties file with RocketMQ's names into o. Settings that the text does not name
// stay. It returns the names of the properties that have no effect. It refuses those that promise what this server does
// not do, such as enableControllerInNamesrv=true, and near misses of the settings for TLS. An error names the property,
// its value and what is allowed.
func (o *Options) SetProperties(text string) (unknown []string, err error) {
	return settings.Apply(settings.NameServer(), o, supportedSettings(), text)
}

// Properties returns the current settings as the text of a .properties file.
func (o *Options) Properties() (string, error) {
	d, err := o.withDefaults()
	if err != nil {
		return "", err
	}
	return d.properties(), nil
}

func (o *Options) properties() string { return properties.Print(o, supportedSettings()) }

// Address returns the address to listen on, host:port.
func (o *Options) Address() (string, error) {
	d, err := o.withDefaults()
	return net.JoinHostPort(d.BindAddress, strconv.Itoa(d.Port)), err
}
