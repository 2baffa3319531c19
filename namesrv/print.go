package namesrv

import (
	"log/slog"
	"maps"
	"slices"
)

// print writes the rows of each table to the log at debug level, sorted.
func (t *tables) print(log *slog.Logger) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, topic := range slices.Sorted(maps.Keys(t.topics)) {
		for _, name := range slices.Sorted(maps.Keys(t.topics[topic])) {
			q := t.topics[topic][name]
			log.Debug("topic table", "topic", topic, "broker", name, "read", q.ReadQueueNums, "write", q.WriteQueueNums, "perm", q.Perm)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.brokers)) {
		log.Debug("broker table", "broker", name, "cluster", t.brokers[name].Cluster, "addrs", t.brokers[name].Addrs)
	}
	clusters := t.clusters()
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		log.Debug("cluster table", "cluster", name, "brokers", clusters[name])
	}
	for _, addr := range slices.Sorted(maps.Keys(t.live)) {
		b := t.live[addr]
		log.Debug("live table", "addr", addr, "broker", b.name, "id", b.id, "updated", b.updated, "counter", b.version.Counter)
		if len(b.filters) > 0 {
			log.Debug("filter table", "addr", addr, "servers", b.filters)
		}
	}
}

// print writes the keys to the log at debug level, without values, which may be secret.
func (kv *kvStore) print(log *slog.Logger) {
	table := *kv.table.Load()
	for _, namespace := range slices.Sorted(maps.Keys(table)) {
		log.Debug("key-value table", "namespace", namespace, "keys", slices.Sorted(maps.Keys(table[namespace])))
	}
}
