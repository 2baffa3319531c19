package namesrv

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// tables hold everything that the name server knows. The callers pass the time.
type tables struct {
	mu      sync.RWMutex
	topics  map[string]map[string]route.QueueData // by topic, then broker name
	brokers map[string]*route.BrokerData          // by broker name
	live    map[string]*liveBroker                // by address
	rivals  map[seat]time.Time                    // when two live brokers last reported for one seat
}

// seat is a broker name and an id. Only one broker can have it.
type seat struct {
	name string
	id   int64
}

// liveBroker is a broker that reports regularly.
type liveBroker struct {
	identity
	haAddr  string
	filters []string // its filter servers
	updated time.Time
	timeout time.Duration // 0: the server's BrokerTimeout
	version route.DataVersion
	conn    *remoting.Conn // the connection of its latest report
	// partial is true if the broker has reported only one topic so far. That report may have been an addition to topics
	// that an earlier name server process knew.
	partial bool
}

// identity is what a broker says about itself.
type identity struct {
	cluster, name, addr string
	id                  int64
}

// report is one registration.
type report struct {
	identity
	haAddr  string
	timeout time.Duration
	acting  *bool
	zone    string
	conn    *remoting.Conn
	body    *route.Registration
	onlyNew bool // see route.FieldOnlyNew

	deletesMissing bool // see Options.DeleteMissingTopics
}

// hasAllTopics reports whether a report lists all topics of its broker. RocketMQ's brokers report a new topic alone, without
// saying so. A whole list has more, because each broker has several topics of its own.
func (r *report) hasAllTopics() bool { return !r.onlyNew && len(r.body.Topics) > 1 }

func newTables() *tables {
	return &tables{
		topics: map[string]map[string]route.QueueData{}, brokers: map[string]*route.BrokerData{},
		live: map[string]*liveBroker{}, rivals: map[seat]time.Time{},
	}
}

// registered is the result of a registration.
type registered struct {
	masterAddr, haAddr string // addresses of the master, for a slave
	first              bool   // the broker was not known before
	ignored            bool   // a newer broker has this name and id
	incomplete         bool   // the report has only new topics, and the earlier ones are unknown
	rival              string // address of another live broker with this name and id; "" if there is none, or if it was named before
}

// register adds a report to the tables.
func (t *tables) register(now time.Time, r *report) registered {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, holder := t.live[r.addr], t.holder(r.name, r.id)
	if holder != nil && holder != before && r.body.DataVersion.StateVersion < holder.version.StateVersion {
		return registered{ignored: true} // a former master of 5.x that does not know yet that it was replaced
	}
	continues := before != nil && before == holder && before.conn == r.conn
	switch {
	case r.onlyNew && !continues:
		return registered{incomplete: true}
	case before == nil:
	case before.name != r.name:
		t.drop(before)
		before = nil
	case before.id != r.id: // the broker changed its role
		t.forget(before)
		before = nil
	}
	rival := t.newRival(now, holder, r)
	d := t.addBroker(r)
	if r.id == route.MasterID {
		t.updateTopics(r, before)
		t.deleteMissing(r)
	}
	t.live[d.Addrs[r.id]] = &liveBroker{
		identity: r.identity, haAddr: r.haAddr, updated: now, timeout: r.timeout, version: r.body.DataVersion, conn: r.conn,
		partial: len(r.body.Topics) == 1 && (before == nil || before.partial), filters: r.body.FilterServers,
	}
	result := registered{first: before == nil, rival: rival}
	if master := t.holder(r.name, route.MasterID); master != nil && r.id != route.MasterID {
		result.masterAddr, result.haAddr = master.addr, master.haAddr
	}
	return result
}

// rivalsRemembered is how long two brokers must not have reported for one seat before they cause a new warning.
const rivalsRemembered = 10 * time.Minute

// newRival returns the address of the seat's holder if that is another live broker. Its connection must be open, otherwise
// the broker has moved. newRival returns "" if both brokers were seen before.
func (t *tables) newRival(now time.Time, holder *liveBroker, r *report) string {
	if holder == nil {
		return ""
	}
	sameBroker := holder.addr == r.addr || holder.conn == r.conn
	if sameBroker || holder.conn == nil || holder.conn.Err() != nil {
		return ""
	}
	_, known := t.rivals[seat{r.name, r.id}]
	t.rivals[seat{r.name, r.id}] = now
	if known {
		return ""
	}
	return holder.addr
}

// holder returns the live broker with a name and id, or nil.
func (t *tables) holder(name string, id int64) *liveBroker {
	d := t.brokers[name]
	if d == nil {
		return nil
	}
	return t.live[d.Addrs[id]]
}

// addBroker adds a broker's address to the broker table.
func (t *tables) addBroker(r *report) *route.BrokerData {
	if old := t.holder(r.name, r.id); old != nil && old.addr != r.addr {
		t.forget(old) // the broker moved
	}
	d := t.brokers[r.name]
	if d == nil {
		d = &route.BrokerData{BrokerName: r.name, Addrs: map[int64]string{}}
		t.brokers[r.name] = d
	}
	d.Cluster = r.cluster
	d.Addrs[r.id] = r.addr
	if r.acting != nil {
		d.ActingMaster = r.acting
	}
	if r.zone != "" {
		d.Zone = r.zone
	}
	return d
}

// updateTopics adds the topics of a master's report. If the data version is unchanged, it adds only topics for which the
// broker is not listed yet, because the report with this version may have had only one topic.
func (t *tables) updateTopics(r *report, before *liveBroker) {
	changed := before == nil || before.version != r.body.DataVersion
	for i := range r.body.Topics {
		c := &r.body.Topics[i]
		queues := t.topics[c.Name]
		if queues == nil {
			queues = map[string]route.QueueData{}
			t.topics[c.Name] = queues
		}
		if _, listed := queues[r.name]; listed && !changed {
			continue
		}
		queues[r.name] = route.QueueData{
			BrokerName: r.name, ReadQueueNums: c.ReadQueueNums, WriteQueueNums: c.WriteQueueNums, Perm: c.Perm, SysFlag: c.SysFlag,
		}
	}
}

// deleteMissing removes a master's name from the topics that its report lacks, if the settings ask for that.
func (t *tables) deleteMissing(r *report) {
	if !r.deletesMissing || !r.hasAllTopics() {
		return
	}
	reported := make(map[string]bool, len(r.body.Topics))
	for i := range r.body.Topics {
		reported[r.body.Topics[i].Name] = true
	}
	for topic := range t.topics {
		if !reported[topic] {
			t.unlist(topic, r.name)
		}
	}
}

// unregister removes a broker that unregisters. If the broker reports from another address by now, it stays.
func (t *tables) unregister(who identity) (removed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.live[who.addr]
	if b == nil || b.name != who.name || b.id != who.id {
		return false
	}
	t.drop(b)
	return true
}

// lost removes the brokers whose latest report came through conn.
func (t *tables) lost(conn *remoting.Conn) []identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dropIf(func(b *liveBroker) bool { return b.conn == conn })
}

// expired removes the brokers whose last report is too old. It also returns their connections, which are no longer needed.
func (t *tables) expired(now time.Time, timeout time.Duration) (gone []identity, conns []*remoting.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.rivals, func(_ seat, last time.Time) bool { return now.Sub(last) > rivalsRemembered })
	gone = t.dropIf(func(b *liveBroker) bool {
		over := now.Sub(b.updated) > cmp.Or(b.timeout, timeout)
		if over && b.conn != nil {
			conns = append(conns, b.conn)
		}
		return over
	})
	return gone, conns
}

// dropIf removes the brokers for which condition returns true, in the order of their addresses. The caller holds mu.
func (t *tables) dropIf(condition func(*liveBroker) bool) (gone []identity) {
	for _, addr := range slices.Sorted(maps.Keys(t.live)) {
		if b := t.live[addr]; condition(b) {
			t.drop(b)
			gone = append(gone, b.identity)
		}
	}
	return gone
}

// forget removes the entries of one address, but keeps the broker's name.
func (t *tables) forget(b *liveBroker) {
	delete(t.live, b.addr)
	delete(t.brokers[b.name].Addrs, b.id)
}

// drop removes a broker. If this was its last address, its name disappears everywhere.
func (t *tables) drop(b *liveBroker) {
	t.forget(b)
	d := t.brokers[b.name]
	if len(d.Addrs) > 0 {
		return
	}
	delete(t.brokers, b.name)
	for topic := range t.topics {
		t.unlist(topic, b.name)
	}
}

// unlist removes a broker name from a topic, and the topic if no broker has it any more.
func (t *tables) unlist(topic, name string) {
	delete(t.topics[topic], name)
	if len(t.topics[topic]) == 0 {
		delete(t.topics, topic)
	}
}

// refresh counts as a report of a known broker.
func (t *tables) refresh(now time.Time, addr string, conn *remoting.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b := t.live[addr]; b != nil {
		b.updated, b.conn = now, conn
	}
}

// compare reports whether a broker should register, because its data version differs from the stored one, and returns the
// stored version. If the broker need not register, the call counts as a report.
func (t *tables) compare(now time.Time, addr string, v route.DataVersion, conn *remoting.Conn) (stored *route.DataVersion, changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.live[addr]
	if b == nil {
		return nil, true
	}
	if changed = b.version != v || b.partial; !changed {
		b.updated, b.conn = now, conn
	}
	return new(b.version), changed
}

// setPerm changes the permission of all topics of a broker name and returns their number.
func (t *tables) setPerm(name string, change func(perm int32) int32) (topics int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, queues := range t.topics {
		if q, ok := queues[name]; ok {
			q.Perm = change(q.Perm)
			queues[name] = q
			topics++
		}
	}
	return topics
}

// deleteTopic removes a topic from one cluster or, if cluster is empty, from all.
func (t *tables) deleteTopic(topic, cluster string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cluster == "" {
		delete(t.topics, topic)
		return
	}
	for _, name := range t.clusters()[cluster] {
		t.unlist(topic, name)
	}
}

// addTopic lists a topic for known brokers and skips unknown ones.
func (t *tables) addTopic(topic string, queues []route.QueueData) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, q := range queues {
		if t.brokers[q.BrokerName] == nil {
			continue
		}
		if t.topics[topic] == nil {
			t.topics[strings.Clone(topic)] = map[string]route.QueueData{}
		}
		t.topics[topic][q.BrokerName] = q
	}
}
