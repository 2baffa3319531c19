package config

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"slices"
)

// Map is a map that keeps its keys in insertion order. The zero value is empty.
type Map[K cmp.Ordered, V any] struct {
	keys    []K
	values  map[K]V
	deleted int // counts removed keys; while it stays the same, keys only grows
}

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return len(m.keys) }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (V, bool) {
	v, ok := m.values[key]
	return v, ok
}

// Set replaces the value of a key, or adds the key at the end.
func (m *Map[K, V]) Set(key K, v V) {
	if _, ok := m.values[key]; !ok {
		m.keys = append(m.keys, key)
	}
	if m.values == nil {
		m.values = make(map[K]V)
	}
	m.values[key] = v
}

// Delete removes a key if it is present.
func (m *Map[K, V]) Delete(key K) {
	if _, ok := m.values[key]; ok {
		m.DeleteFunc(func(k K) bool { return k == key })
	}
}

// DeleteFunc removes the keys for which match returns true, in one pass. It returns their number.
func (m *Map[K, V]) DeleteFunc(match func(K) bool) (n int) {
	m.keys = slices.DeleteFunc(m.keys, func(k K) bool {
		if !match(k) {
			return false
		}
		delete(m.values, k)
		n++
		return true
	})
	m.deleted += n
	return n
}

// All yields the entries in order. The map must not change meanwhile.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, key := range m.keys {
			if !yield(key, m.values[key]) {
				return
			}
		}
	}
}

// MarshalJSON returns an object with sorted keys.
func (m *Map[K, V]) MarshalJSON() ([]byte, error) {
	if m.values == nil {
		return []byte("{}"), nil
	}
	return json.Marshal(m.values)
}

// UnmarshalJSON sets the members of an object, in the order of their keys. It skips those that are null.
func (m *Map[K, V]) UnmarshalJSON(data []byte) error {
	var members map[K]*V
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		if v := members[key]; v != nil {
			m.Set(key, *v)
		}
	}
	return nil
}
