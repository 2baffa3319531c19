package broker

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/remote"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Internals exported for tests.

// LockTime is how long a queue stays locked.
func (b *Broker) LockTime() time.Duration { return b.opts.tuning.LockTimeout }

// Occupy simulates sends and pull responses in progress.
func (b *Broker) Occupy(sends, pullBytes int64) {
	for range sends {
		_ = b.sends.Begin(share.Owner{}, time.Now(), sends, time.Hour) // within both limits
	}
	for range -sends {
		b.sends.End(share.Owner{})
	}
	b.front.Responses.Making.Restore(share.Owner{}, pullBytes, false)
}

// TakeWorker takes a place of sendMessageThreadPoolNums until give is called.
func (b *Broker) TakeWorker() (give func()) {
	b.sends.TakeWorker(nil)
	return b.sends.FreeWorker
}

// RegisteredAddr returns the address that the broker sends to name servers.
func (b *Broker) RegisteredAddr() string { return host{b}.Identity().Addr }

// SettingNames returns the names that SetProperties applies.
func SettingNames() (names []string) {
	for _, s := range supportedSettings() {
		names = append(names, s.Name)
	}
	return names
}

// LiveSettingNames returns those that updateBrokerConfig changes.
func LiveSettingNames() (names []string) {
	for _, s := range supportedSettings() {
		if s.Live {
			names = append(names, s.Name)
		}
	}
	return names
}

// GRPCDelay returns the limit that the gRPC front applies.
func (b *Broker) GRPCDelay() time.Duration { return b.core.Settings().GRPCDelay() }

// DiskRatios returns the ratios that the store has received.
func (b *Broker) DiskRatios() []float64 {
	r := b.storeOptions().Retention
	return []float64{r.DiskRatio, r.ForceRatio, r.RefuseRatio}
}

// WarnUnreachable logs what Start logs about a pair of addresses.
func (o *Options) WarnUnreachable(bound, advertised string) {
	o.warnUnreachable(netip.MustParseAddr(bound), netip.MustParseAddr(advertised))
}

// UseClosedStore runs f while a follower serves a closed store that is not its member's, as after a replacement.
func (m *Member) UseClosedStore(dir string, f func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.standby.opts
	store, err := rocketstore.Open(dir, &o.Store)
	if err != nil {
		return err
	}
	m.stopStandby()
	if err = errors.Join(m.startStandby(o, store), store.Abandon()); err == nil {
		f()
	}
	return err
}

// Followers returns the connections to the HA port.
func (b *Broker) Followers() []remote.Follower { return host{b}.Followers() }

// Tuning returns the settings that have no field.
func (o *Options) Tuning() *core.Settings { return &o.tuning }

// MustSet applies a setting, and panics if it is refused or unknown.
func (o *Options) MustSet(name string, value any) {
	unknown, err := o.SetProperties(fmt.Sprint(name, "=", value))
	if err != nil || len(unknown) > 0 {
		panic(fmt.Sprint(name, unknown, err))
	}
}
