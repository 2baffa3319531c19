package message_test

import (
	"fmt"
	"maps"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

// storedHeaders are on users' disks, so no row may change.
var storedHeaders = []struct{ name, value, storedName, storedValue string }{
	{"content-type", "text/plain; 100%\n", "content-type", "text/plain; 100%\n"},
	{"größe x", "%%TTL", "größe x", "%%TTL"},
	{"TTL", "\x00\x01\x02", "%%TTL", "%%b64:AAEC"},
	{"TIMER_OUT_MS", " ", "%%TIMER_OUT_MS", "%%b64:IA=="},
	{"", "", "%%b64:", "%%b64:"},
	{"%%TTL", "%%b64:", "%%b64:JSVUVEw=", "%%b64:JSViNjQ6"},
	{"TIMER_\x01", "\xff", "%%b64:VElNRVJfAQ==", "%%b64:/w=="},
}

func TestStoredHeadersNeverChange(t *testing.T) {
	for _, h := range storedHeaders {
		var m message.Message
		value := []byte(h.value)
		m.SetHeader(h.name, value)
		clear(value)
		require.Equal(t, map[string]string{h.storedName: h.storedValue}, m.Properties.Map())
	}
}

func TestSystemPropertiesAreNotHeaders(t *testing.T) {
	for _, name := range message.SystemProperties() {
		m := message.Message{Properties: message.Properties(name + "\x01system")}
		_, ok := m.Header(name)
		require.False(t, ok, name)
		require.Empty(t, maps.Collect(m.Headers()))
		m.SetHeader(name, []byte("mine"))
		require.Equal(t, "system", m.Property(name))
		require.Equal(t, map[string][]byte{name: []byte("mine")}, maps.Collect(m.Headers()))
	}
}

func FuzzHeaders(f *testing.F) {
	for _, h := range storedHeaders {
		f.Add("a\x011\x02a\x012\x02\xff\x01x\x02%%b64:/w==\x01y\x02%%b64:?\x01%%b64:?\x02%%TTL\x01z", h.name, []byte(h.value))
		f.Add(h.name+"\x01"+h.value, h.name, []byte(h.storedValue))
	}
	f.Fuzz(func(t *testing.T, properties, name string, value []byte) {
		m := message.Message{Properties: message.Properties(properties)}
		collect := func() map[string]string {
			all := map[string]string{}
			for name, value := range m.Headers() {
				require.NotContains(t, all, name)
				got, ok := m.Header(name)
				require.True(t, ok)
				require.Equal(t, value, got)
				all[name] = string(value)
			}
			return all
		}
		want := collect()
		want[name] = string(value)
		m.SetHeader(name, value)
		require.Equal(t, want, collect())

		m.Properties = ""
		m.SetHeader(name, value)
		require.True(t, utf8.ValidString(string(m.Properties)))
		require.Equal(t, m.Properties.Map(), maps.Collect(m.Properties.Old()))
	})
}

func BenchmarkHeader(b *testing.B) {
	var m message.Message
	value := []byte("application/json")
	b.ReportAllocs()
	for b.Loop() {
		m.Properties = ""
		m.SetHeader("content-type", value)
		m.Header("content-type")
	}
}

func ExampleMessage_SetHeader() {
	m := &message.Message{Topic: "Orders"}
	m.SetDelayLevel(1)
	m.SetHeader("TTL", []byte{0, 1, 2})
	m.SetHeader("empty", nil)
	for name, value := range m.Headers() {
		fmt.Printf("%s %v\n", name, value)
	}
	// Output:
	// TTL [0 1 2]
	// empty []
}
