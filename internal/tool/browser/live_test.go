package browser

import (
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// rowsAt returns a page, which must have a number of rows.
func rowsAt(t *testing.T, s *Server, link string, rows int) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+strings.TrimPrefix(link, "."), nil))
	require.Equal(t, rows, strings.Count(w.Body.String(), `class="brief"`), link)
	return w.Body.String()
}

// linkIn returns the address that a pattern marks.
func linkIn(t *testing.T, page, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(page)
	require.NotNil(t, found, pattern)
	return html.UnescapeString(found[1])
}

func TestTheLivePageShowsOrCountsEachMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(hourly(t, 70, 0, 1), "store", "")
		require.NoError(t, err)
		const newer = `id="newer" href="([^"]*)"`
		rowsAt(t, s, linkIn(t, rowsAt(t, s, "/live", liveStart), newer), 0)

		page := rowsAt(t, s, "/live?after="+beforeAll, liveRows)
		rowsAt(t, s, linkIn(t, page, `href="([^"]*)">40 more messages`), 40)
		rowsAt(t, s, linkIn(t, page, newer), 0)

		require.Contains(t, rowsAt(t, s, "/live?after=0&q=body.a>1", 0), "skipped")
		require.Contains(t, rowsAt(t, s, "/live?topic=T&column=tag", liveStart), "storectl tail store -f --topic T --column tag")
		require.Contains(t, rowsAt(t, s, "/live?topic=Other", 0), "no such topic")
	})
}
