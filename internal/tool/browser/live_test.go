package browser

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheLivePageShowsOrCountsEachMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(hourly(t, 80, 0, 1), "store", "")
		require.NoError(t, err)
		follow := func(query string, rows int) string {
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Second)
			defer stop()
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/live?"+query, nil))
			require.Equal(t, rows, strings.Count(w.Body.String(), `class="brief"`), query)
			return w.Body.String()
		}
		require.NotContains(t, follow("", liveStart), "Too fast")
		require.Contains(t, follow("after=0", liveRate), "Too fast to show: 59 more.")
		require.Contains(t, follow("after=0&q=body.a>1", 0), "skipped")
		require.Contains(t, follow("topic=T&column=tag", liveStart), "storectl tail store -f --topic T --column tag")
		require.Contains(t, follow("topic=Other", 0), "no such topic")
	})
}
