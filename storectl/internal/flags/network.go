package flags

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
)

// Trust is the value of --tls-trust.
type Trust struct {
	File   string
	config *tls.Config // nil without the flag
}

// String implements pflag.Value.
func (f *Trust) String() string { return f.File }

// Type implements pflag.Value.
func (f *Trust) Type() string { return "string" }

// Set implements pflag.Value.
func (f *Trust) Set(file string) (err error) {
	if file == "" {
		return errors.New("want a PEM file")
	}
	f.File = file
	f.config, err = protect.Trusting(file)
	return err
}

// Network holds the flags of the verbs that connect to brokers.
type Network struct {
	NameServers, AccessKey, SecretKey string
	trust                             Trust
}

// AddTo adds the flags to a verb.
func (n *Network) AddTo(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&n.NameServers, "namesrv", "n", "127.0.0.1:9876", "the name servers, HOST:PORT;…; NAMESRV_ADDR changes the default")
	if list := os.Getenv("NAMESRV_ADDR"); list != "" {
		n.NameServers = list
	}
	f.Var(&n.trust, "tls-trust", "use TLS with name servers and brokers, and trust this PEM file")
	f.StringVar(&n.AccessKey, "access-key", "", "account to sign requests with")
	f.StringVar(&n.SecretKey, "secret-key", "", "the account's secret key (prefer the environment variable ROCKETSTORE_SECRET_KEY)")
}

// ClientOptions returns the name servers and credentials. The secret key may come from the environment.
func (n *Network) ClientOptions() producer.ClientOptions {
	o := producer.ClientOptions{NameServers: network.ParseNameServers(n.NameServers), TLS: n.trust.config}
	if n.AccessKey != "" {
		secret := n.SecretKey
		if secret == "" {
			secret = os.Getenv("ROCKETSTORE_SECRET_KEY")
		}
		o.Credentials = &network.Credentials{AccessKey: n.AccessKey, SecretKey: secret}
	}
	return o
}

// StartProducer starts a producer that connects as the flags say. The caller calls stop, which also works after a signal.
func (n *Network) StartProducer(ctx context.Context, o producer.Options) (p *producer.Producer, stop func() error, err error) {
	o.ClientOptions = n.ClientOptions()
	p, err = producer.New(&o)
	if err != nil {
		return nil, nil, err
	}
	return p, func() error {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.SendTimeout+time.Second)
		defer cancel()
		return p.Shutdown(end)
	}, p.Start(ctx)
}
