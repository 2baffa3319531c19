package namesrv

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// The results of these methods share no memory with the tables.

// route returns the route of a topic, or nil if no known broker has the topic.
func (t *tables) route(topic string) *route.Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	queues := t.topics[topic]
	if len(queues) == 0 {
		return nil
	}
	r := &route.Topic{FilterServers: map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		r.Queues = append(r.Queues, queues[name])
		d := t.brokers[name]
		r.Brokers = append(r.Brokers, d.Clone())
		for _, addr := range d.Addrs {
			if servers := t.live[addr].filters; len(servers) > 0 {
				r.FilterServers[addr] = slices.Clone(servers)
			}
		}
	}
	return r
}

// cluster returns all brokers and clusters.
func (t *tables) cluster() *route.Cluster {
	t.mu.RLock()
	defer t.mu.RUnlock()
	c := &route.Cluster{Brokers: map[string]route.BrokerData{}, Clusters: t.clusters()}
	for name, d := range t.brokers {
		c.Brokers[name] = d.Clone()
	}
	return c
}

// clusters returns the sorted broker names of each cluster. The caller holds mu.
func (t *tables) clusters() map[string][]string {
	all := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(t.brokers)) {
		cluster := t.brokers[name].Cluster
		all[cluster] = append(all[cluster], name)
	}
	return all
}

// broker returns the addresses of a broker name, or nil if the name is not in that cluster.
func (t *tables) broker(cluster, name string) *route.BrokerData {
	t.mu.RLock()
	defer t.mu.RUnlock()
	d := t.brokers[name]
	if d == nil || d.Cluster != cluster {
		return nil
	}
	c := d.Clone()
	return &c
}

// topicsWhere returns the sorted names of the topics for which match returns true on at least one broker.
// It holds mu while match runs.
func (t *tables) topicsWhere(match func(q route.QueueData) bool) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	names := []string{}
	for topic, queues := range t.topics {
		for _, q := range queues {
			if match(q) {
				names = append(names, topic)
				break
			}
		}
	}
	slices.Sort(names)
	return names
}

// topicsOf returns the topics of a cluster's brokers.
func (t *tables) topicsOf(cluster string) []string {
	return t.topicsWhere(func(q route.QueueData) bool { return t.brokers[q.BrokerName].Cluster == cluster })
}

// systemTopics returns the names of clusters and brokers, each of which is a topic too, and the address of a broker.
func (t *tables) systemTopics() route.TopicList {
	t.mu.RLock()
	defer t.mu.RUnlock()
	l := route.TopicList{Topics: slices.Sorted(maps.Keys(t.clusters()))}
	for _, name := range slices.Sorted(maps.Keys(t.brokers)) {
		l.Topics = append(l.Topics, name)
		if l.BrokerAddr == "" {
			l.BrokerAddr = t.brokers[name].SelectAddr()
		}
	}
	return l
}

// sizes returns the lengths of the tables.
func (t *tables) sizes() (topics, brokers, clusters, live int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.topics), len(t.brokers), len(t.clusters()), len(t.live)
}
