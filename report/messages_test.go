package report_test

import (
	"fmt"
	"html"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/report"
)

// shown returns a page that must be complete.
func shown(t *testing.T, s *report.Server, target string) string {
	t.Helper()
	code, text, _ := get(t, s, target, "localhost")
	_, text, _ = strings.Cut(text, "<main")
	require.Equal(t, http.StatusOK, code, text)
	require.NotContains(t, text, `role="alert"`)
	require.Contains(t, text, `id="done"`)
	return html.UnescapeString(text)
}

func TestSearchCountsItsMatches(t *testing.T) {
	s := reporttest.ShopServer(t, reporttest.ShopStore(t))
	for query, want := range map[string]int{
		"": 120, "q=order-1": 1, "q=order-1&whole=1": 31, "q=c7@example": 3, "q=Köln": 120, "topic=Other": 0, "queue=1": 0,
		"q=body.amount>100&since=2027-01-15+09:00&until=2027-01-15+09:45": 5,
	} {
		require.Contains(t, shown(t, s, "/messages?"+query), fmt.Sprintf(`"matches">%d message`, want), query)
	}
}

func TestDamagedRecordsAreMarked(t *testing.T) {
	for _, name := range []string{"rocketmq-4.9.7/abort-badcrc", "rocketmq-4.9.7/abort-torn"} {
		s := reporttest.Server(t, golden.Unpack(t, name))
		list := shown(t, s, "/messages")
		require.Contains(t, list, "may lack messages")
		link := regexp.MustCompile(`href="([^"]+)".*>damaged<`).FindStringSubmatch(list)
		require.NotNil(t, link, name)
		require.Contains(t, shown(t, s, link[1]), "Damaged.")
	}
}

func TestMessagesInsideABatchHavePages(t *testing.T) {
	s := reporttest.Server(t, golden.Unpack(t, "rocketmq-5.3.3/batchcq"))
	link := regexp.MustCompile(`(/record\?item=2&(offset=\d+))(?s:.*?)"preview">([^<…]+)`).FindStringSubmatch(shown(t, s, "/messages"))
	require.NotNil(t, link)
	for _, want := range []string{"Message 2 of the batch", link[3], "queue unit", ">stored<"} {
		require.Contains(t, shown(t, s, link[1]), want)
	}
	require.Contains(t, shown(t, s, "/record?"+link[2]), link[1])
}

// Each example of the manual names a store, an address, and text on that page.
func TestTheManualsAddressesShowWhatItSays(t *testing.T) {
	manual, err := os.ReadFile("../docs/tools/browser.md")
	require.NoError(t, err)
	examples := regexp.MustCompile("`(stores|modes)/(.+?)` \\| `(.+?)` \\| (.+?) \\|").FindAllStringSubmatch(string(manual), -1)
	require.NotEmpty(t, examples)
	for _, e := range examples {
		unpack := golden.Unpack
		if e[1] == "modes" {
			unpack = golden.UnpackMode
		}
		text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(shown(t, reporttest.Server(t, unpack(t, e[2])), e[3]), " ")
		require.Contains(t, strings.Join(strings.Fields(text), " "), e[4])
	}
}
