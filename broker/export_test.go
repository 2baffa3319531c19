package broker

import (
	"errors"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// Internals exported for tests.

// ReadBatch, ReadHeartbeat and ReadLocks decode a body and return its number of entries.
func ReadBatch(b []byte) (int, error) {
	items, err := batchbody.Decode(b)
	return len(items), err
}

func ReadHeartbeat(b []byte) (groups int, err error) {
	h, err := readHeartbeat(b)
	if err != nil {
		return 0, err
	}
	return len(h.producers) + len(h.consumers), nil
}

func ReadLocks(b []byte) (queues int, err error) {
	l, err := readLocks(b)
	if err != nil {
		return 0, err
	}
	return len(l.queues), nil
}

// LockTime is how long a queue stays locked.
func (b *Broker) LockTime() time.Duration { return b.opts.LockTimeout }

// Occupy simulates sends and pull responses in progress.
func (b *Broker) Occupy(sends, pullBytes int64) {
	b.sends.Add(sends)
	b.pullBytes.Add(pullBytes)
}

// Rules are parsed access rules.
type Rules struct{ rules *rules }

// ParseRules reads a plain_acl.yml.
func ParseRules(text string) (Rules, error) {
	r, err := parseRules(text)
	return Rules{r}, err
}

// White reports whether an address list matches ip.
func White(list, ip string) (bool, error) {
	a, err := parseAddresses(list)
	return err == nil && a.has(netip.MustParseAddr(ip)), err
}

// Of returns an account's rights on a topic and on a group.
func (r Rules) Of(key, topic, group string) string {
	a := r.rules.accounts[key]
	return a.of(topic, false).String() + " " + a.of(group, true).String()
}

// Secret is an account's secret key.
func (r Rules) Secret(key string) string { return r.rules.accounts[key].secretKey }

// ReadStatus decodes a client's answer to 221.
func ReadStatus(b []byte) (queues string, err error) { return readStatus(b) }

// TakeWorker takes a place of Options.SendWorkers until give is called.
func (b *Broker) TakeWorker() (give func()) {
	b.workers <- struct{}{}
	return func() { <-b.workers }
}

// Stored returns the stored properties as computed by the fast path and by the slow path.
func (b *Broker) Stored(p message.Properties, drop string) (quick, slow message.Properties, err error) {
	quick, err = b.storedWithout(p, drop)
	if err != nil || !b.rules.NamesCluster {
		return quick, p.Delete(drop), err
	}
	slow, err = b.storedSlowly(p.Delete(drop))
	return quick, slow, err
}

// RegisteredAddr returns the address that the broker sends to name servers.
func (b *Broker) RegisteredAddr() string { return b.identity().Get("brokerAddr") }

// SettingNames returns the names that SetProperties applies.
func SettingNames() (names []string) {
	for _, s := range supportedSettings() {
		names = append(names, s.Name)
	}
	return names
}

// DiskRatios returns the ratios that the store has received.
func (b *Broker) DiskRatios() []float64 {
	r := b.storeOptions().Retention
	return []float64{r.DiskRatio, r.ForceRatio, r.RefuseRatio}
}

// WarnUnreachable logs what Start logs about a pair of addresses.
func (o *Options) WarnUnreachable(bound, advertised string) {
	o.warnUnreachable(netip.MustParseAddr(bound), netip.MustParseAddr(advertised))
}

// RequestCodes returns the supported request codes.
func RequestCodes() (codes []int32) {
	for code := range int32(1 << 18) {
		if operationOf(code) != nil {
			codes = append(codes, code)
		}
	}
	return codes
}

func KeepOffset(offset int64, res *rocketstore.GetResult, err error) *remoting.Command {
	return keepOffset(remoting.NewRequest(remoting.PullMessage), offset, res, err)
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
