// Package reporttest holds the stores and servers that the tests of package report share with the tests in a browser.
package reporttest

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/overview"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/report"
)

// Open opens a store directory for inspection.
func Open(t testing.TB, dir string) *read.Dir {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	return d
}

// Page returns the stand-alone page of a store directory.
func Page(t testing.TB, dir string) string {
	t.Helper()
	data, err := overview.Collect(t.Context(), Open(t, dir), "the store")
	require.NoError(t, err)
	require.Empty(t, data.Errors)
	var b bytes.Buffer
	require.NoError(t, overview.Write(&b, data))
	return b.String()
}

// Server returns the server of the pages of a store directory.
func Server(t testing.TB, dir string) *report.Server {
	t.Helper()
	d, err := inspect.Open(os.DirFS(dir))
	require.NoError(t, err)
	s, err := report.NewServer(d, "the store")
	require.NoError(t, err)
	return s
}

// Address returns the address of a page, such as "/messages", or of a link on a page.
func Address(s *report.Server, target string) string {
	return "http://localhost" + s.Path() + strings.TrimPrefix(strings.TrimPrefix(target, "."), "/")
}

// Evil is markup that a page must show as text.
const Evil = `<script>alert("x")</script>`

// EvilStore returns the directory of a store that has [Evil] wherever a store accepts it.
func EvilStore(t testing.TB) string {
	t.Helper()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 64 << 10, IndexSlots: 64, IndexEntries: 256})
	require.NoError(t, err)
	p, err := message.NewProperties(message.PropertyKeys, Evil, message.PropertyTags, Evil, Evil, Evil)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: "Topic", Body: []byte(Evil), Properties: p})
	require.NoError(t, err)
	for _, topic := range []string{message.EscapeName(Evil), "%DLQ%" + message.EscapeName(Evil)} {
		_, err = s.Put(t.Context(), &message.Message{Topic: topic, Body: fmt.Appendf(nil, `{%q:"</pre><b>x"}`, Evil), Properties: p})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.WriteFile(dir+"/config/consumerOffset.json", []byte(`{"offsetTable":{"`+strings.ReplaceAll(Evil, `"`, "'")+`@g":{0:99},"Topic@`+message.EscapeName(Evil)+`":{0:0}}}`), 0o600))
	if runtime.GOOS != "windows" { // it allows no such name
		require.NoError(t, os.WriteFile(dir+"/commitlog/<b>bold", nil, 0o600))
	}
	return dir
}

// ShopStore returns the directory of a store with 120 orders in several segments, one each minute from 2027-01-15T08:00Z.
// Order n has the amount n.
func ShopStore(t testing.TB) string {
	t.Helper()
	dir := golden.TempDir(t)
	var minute atomic.Int64
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: 8 << 10, IndexSlots: 64, IndexEntries: 512, Now: func() int64 { return 1_800_000_000_000 + 60_000*minute.Load() },
	})
	require.NoError(t, err)
	for n := range int64(120) {
		minute.Store(n)
		p, err := message.NewProperties("KEYS", fmt.Sprint("order-", n), "TAGS", []string{"paid", "open"}[n%2])
		require.NoError(t, err)
		body := fmt.Appendf(nil, "{\"amount\":%d,\"customer\":\"c%d@example.org\",\"city\":\"K\xf6ln\"}%200s", n, n%40, "")
		_, err = s.Put(t.Context(), &message.Message{Topic: "Orders", Body: body, Properties: p})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	return dir
}

// ShopServer is like [Server], but decodes bodies as Latin-1, which those of [ShopStore] are.
func ShopServer(t testing.TB, dir string) *report.Server {
	t.Helper()
	s := Server(t, dir)
	require.NoError(t, s.DecodeBodies(report.BodyOptions{Charset: "latin1"}))
	return s
}
