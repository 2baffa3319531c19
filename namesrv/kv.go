package namesrv

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// orderNamespace has "broker:queues;…" for each topic that is ordered over all brokers.
const orderNamespace = "ORDER_TOPIC_CONFIG"

// kvStore is the key-value configuration: namespaces with keys. Each change is on disk before readers see it.
type kvStore struct {
	path string // "": memory only

	writing sync.Mutex                                   // held while a change is saved
	table   atomic.Pointer[map[string]map[string]string] // by namespace; all maps are replaced, not changed
}

// openKV loads the file, if there is one.
func openKV(path string, log *slog.Logger) (*kvStore, error) {
	kv := &kvStore{path: path}
	kv.table.Store(&map[string]map[string]string{})
	if path == "" {
		return kv, nil
	}
	damage, err := loadFile(path, kv.parse)
	if err != nil {
		return nil, fmt.Errorf("key-value configuration: %w", err)
	}
	if damage != nil {
		log.Warn("key-value configuration taken from its .bak", "file", path, "err", damage)
	}
	return kv, nil
}

// parse fills the table from {"configTable":{namespace:{key:value}}}.
func (kv *kvStore) parse(content []byte) error {
	table := map[string]map[string]string{}
	r := fastjson.NewFileReader(content)
	r.Member("configTable", func() {
		r.Object(func(namespace string) {
			m := map[string]string{}
			r.Object(func(k string) { m[strings.Clone(k)] = r.Clone() })
			table[strings.Clone(namespace)] = m
		})
	})
	if err := r.End(); err != nil {
		return err
	}
	kv.table.Store(&table)
	return nil
}

// appendKV is the inverse of parse. It writes compact JSON, as Java does.
func appendKV(b []byte, table map[string]map[string]string) []byte {
	appendValues := func(b []byte, m map[string]string) []byte { return route.AppendMap(b, m, fastjson.AppendString) }
	o := fastjson.OpenObject(b)
	o.B = route.AppendMap(o.Key("configTable"), table, appendValues)
	return o.Close()
}

// list returns a namespace, or nil. The caller must not change it.
func (kv *kvStore) list(namespace string) map[string]string { return (*kv.table.Load())[namespace] }

func (kv *kvStore) put(namespace, key, value string) error {
	return kv.change(namespace, func(m map[string]string) bool {
		old, ok := m[key]
		m[strings.Clone(key)] = strings.Clone(value)
		return !ok || old != value
	})
}

func (kv *kvStore) delete(namespace, key string) error {
	return kv.change(namespace, func(m map[string]string) bool {
		_, ok := m[key]
		delete(m, key)
		return ok
	})
}

// change edits a copy of one namespace. If edit returns true, it saves the whole configuration and then replaces the
// namespace.
func (kv *kvStore) change(namespace string, edit func(m map[string]string) bool) error {
	kv.writing.Lock()
	defer kv.writing.Unlock()
	m := maps.Clone(kv.list(namespace))
	if m == nil {
		m = map[string]string{}
	}
	if !edit(m) {
		return nil
	}
	next := maps.Clone(*kv.table.Load())
	next[strings.Clone(namespace)] = m
	if kv.path != "" {
		text := appendKV(nil, next)
		if err := safefile.CheckSize(kv.path, text, maxTableFile); err != nil {
			return err
		}
		if err := safefile.WriteFileWithBackup(kv.path, text, 0o640); err != nil {
			return fmt.Errorf("key-value configuration: %w: kvConfigPath must name a writable file", err)
		}
	}
	kv.table.Store(&next)
	return nil
}
