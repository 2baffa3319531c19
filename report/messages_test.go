package report_test

import (
	"fmt"
	"html"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/report"
)

// shopStore holds 120 orders in several segments, one each minute from 2027-01-15T08:00Z. Order n has the amount n.
func shopStore(t testing.TB) string {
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

func shopServer(t testing.TB, dir string) *report.Server {
	t.Helper()
	s := server(t, dir)
	require.NoError(t, s.DecodeBodies(report.BodyOptions{Charset: "latin1"}))
	return s
}

// shown returns a page that must be complete.
func shown(t *testing.T, s http.Handler, target string) string {
	t.Helper()
	code, text, _ := get(t, s, target, "localhost")
	_, text, _ = strings.Cut(text, "<main")
	require.Equal(t, http.StatusOK, code, text)
	require.NotContains(t, text, `role="alert"`)
	require.Contains(t, text, `id="done"`)
	return html.UnescapeString(text)
}

func TestSearchCountsItsMatches(t *testing.T) {
	s := shopServer(t, shopStore(t))
	for query, want := range map[string]int{
		"": 120, "q=order-1": 1, "q=order-1&whole=1": 31, "q=c7@example": 3, "q=Köln": 120, "topic=Other": 0, "queue=1": 0,
		"q=body.amount>100&since=2027-01-15+09:00&until=2027-01-15+09:45": 5,
	} {
		require.Contains(t, shown(t, s, "/messages?"+query), fmt.Sprintf(`"matches">%d message`, want), query)
	}
}

func TestDamagedRecordsAreMarked(t *testing.T) {
	for _, name := range []string{"rocketmq-4.9.7/abort-badcrc", "rocketmq-4.9.7/abort-torn"} {
		s := server(t, golden.Unpack(t, name))
		list := shown(t, s, "/messages")
		require.Contains(t, list, "may lack messages")
		link := regexp.MustCompile(`href="([^"]+)".*>damaged<`).FindStringSubmatch(list)
		require.NotNil(t, link, name)
		require.Contains(t, shown(t, s, link[1]), "Damaged.")
	}
}

func TestMessagesInsideABatchHavePages(t *testing.T) {
	s := server(t, golden.Unpack(t, "rocketmq-5.3.3/batchcq"))
	link := regexp.MustCompile(`(/record\?item=2&(offset=\d+))(?s:.*?)"preview">([^<…]+)`).FindStringSubmatch(shown(t, s, "/messages"))
	require.NotNil(t, link)
	for _, want := range []string{"Message 2 of the batch", link[3], "queue unit", ">stored<"} {
		require.Contains(t, shown(t, s, link[1]), want)
	}
	require.Contains(t, shown(t, s, "/record?"+link[2]), link[1])
}

// Each example of the manual names a store, an address, and text on that page.
func TestTheManualsAddressesShowWhatItSays(t *testing.T) {
	manual, err := os.ReadFile("../docs/browser.md")
	require.NoError(t, err)
	examples := regexp.MustCompile("`(stores|modes)/(.+?)` \\| `(.+?)` \\| (.+?) \\|").FindAllStringSubmatch(string(manual), -1)
	require.NotEmpty(t, examples)
	for _, e := range examples {
		unpack := golden.Unpack
		if e[1] == "modes" {
			unpack = golden.UnpackMode
		}
		text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(shown(t, server(t, unpack(t, e[2])), e[3]), " ")
		require.Contains(t, strings.Join(strings.Fields(text), " "), e[4])
	}
}
