package report_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/internal/test/torn"
	"github.com/rocketstore/rocketstore/internal/text/shell"
	"github.com/rocketstore/rocketstore/report"
)

func TestPageStandsAloneAndChangesNothing(t *testing.T) {
	for _, name := range []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			before := golden.Snapshot(t, dir)
			text := reporttest.Page(t, dir)
			require.Equal(t, before, golden.Snapshot(t, dir))
			require.Contains(t, text, "Healthy.")
			require.NotRegexp(t, `(?i)<script|<link|<img|https?://|@import|url\(`, text)
			for _, m := range regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(text, -1) {
				require.True(t, strings.HasPrefix(m[1], "#"), m[1])
				require.Contains(t, text, `id="`+m[1][1:]+`"`)
			}
		})
	}
}

func TestPageNamesFindings(t *testing.T) {
	text := reporttest.Page(t, golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc"))
	require.Contains(t, text, "Not healthy: 1 error, 0 warnings.")
	require.Contains(t, text, "commitlog/00000000000000524288")
	require.Contains(t, text, "wrong CRC")
	require.Contains(t, text, "storectl repair "+html.EscapeString(shell.Quote("the store"))+" --accept-loss")
}

func TestErrorsComeFirstEvenAfterManyWarnings(t *testing.T) {
	h := planted.New(t, golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc"))
	for i := range 210 {
		h.Write(fmt.Sprintf("consumequeue/stray%d", i), "")
	}
	text := reporttest.Page(t, h.Dir)
	rows := regexp.MustCompile(`<td class="(error|warning)">`).FindAllStringSubmatch(text, -1)
	require.Len(t, rows, 200)
	require.Equal(t, "error", rows[0][1])
	require.Contains(t, text, "11 more errors and warnings")
}

func TestInvisibleCharactersAreShownEscaped(t *testing.T) {
	h := planted.New(t, golden.Unpack(t, planted.Store49))
	const name = "订单abc\u202egnp.exe\u009b\x7f\u2066"
	h.Write("commitlog/"+name, "")
	h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenNormal@`+name+`":{0:1}}}`)
	texts := []string{reporttest.Page(t, h.Dir)}
	for _, target := range []string{"/", "/hex", "/hex?file=config/consumerOffset.json"} {
		_, text, _ := get(t, reporttest.Server(t, h.Dir), target, "localhost")
		texts = append(texts, text)
	}
	for _, text := range texts {
		require.Contains(t, text, `订单abc\u202egnp.exe\u009b\x7f\u2066`)
		require.False(t, strings.ContainsAny(text, "\u202e\u009b\x7f\u2066"))
	}
}

// get asks a server, with a Host.
func get(t testing.TB, s *report.Server, target, host string) (int, string, http.Header) {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, reporttest.Address(s, target), nil)
	r.Host = host
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	b, err := io.ReadAll(w.Result().Body)
	require.NoError(t, err)
	return w.Code, string(b), w.Header()
}

func TestNoPageIsServedWithoutTheToken(t *testing.T) {
	dir := reporttest.ShopStore(t)
	s, other := reporttest.Server(t, dir), reporttest.Server(t, dir)
	token := strings.Trim(s.Path(), "/")
	ask := func(address string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+address, nil))
		return w
	}
	for page := range strings.FieldsSeq(`messages messages.jsonl messages.csv live record?offset=0 body?offset=0 topics groups group?name=g
		pending pending.jsonl pending.csv records queues queue?topic=Orders transactions hex?file=commitlog/00000000000000000000 nothing ?again=1`) {
		for _, start := range []string{"/", "//", other.Path(), "/" + token[1:] + "/", "/" + token + "x/"} {
			w := ask(start + page)
			require.Equal(t, http.StatusForbidden, w.Code, start+page)
			require.Contains(t, w.Body.String(), `the address that "storectl serve" printed`)
			require.NotContains(t, fmt.Sprint(w.Header(), w.Body), token)
		}
	}
	w := ask(s.Path() + "record?offset=0")
	require.Contains(t, w.Body.String(), "order-0")
	require.NotRegexp(t, `(href|action)="/`, w.Body.String(), "such a link would lose the token")
	require.Empty(t, w.Header().Get("Set-Cookie"), "other ports would get it")
	require.Equal(t, "no-referrer", w.Header().Get("Referrer-Policy"))
	require.Equal(t, s.Path(), ask("/"+token).Header().Get("Location"))
}

func TestForeignHostsAndMethodsAreRefused(t *testing.T) {
	s := reporttest.Server(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	for host, want := range map[string]int{
		"127.0.0.1:8810": 200, "localhost:8810": 200, "localhost": 200, "[::1]:8810": 200, "[::1]": 200, "127.9.9.9": 200,
		"example.org": 403, "example.org:8810": 403, "localhost.example.org": 403, "10.0.0.1:8810": 403, "": 403, "127.0.0.1.example.org:8810": 403,
	} {
		code, _, _ := get(t, s, "/queues", host)
		require.Equal(t, want, code, host)
	}
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPost, s.Path(), nil)
	r.Host = "localhost"
	s.ServeHTTP(w, r)
	require.Equal(t, http.StatusMethodNotAllowed, w.Code)
	for dest, want := range map[string]int{"image": 403, "empty": 403, "document": 200} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, reporttest.Address(s, "/queues"), nil)
		r.Header = http.Header{"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Dest": {dest}}
		s.ServeHTTP(w, r)
		require.Equal(t, want, w.Code, dest)
	}
}

func TestWrongRequestsSayWhatIsWrong(t *testing.T) {
	s := reporttest.Server(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	for target, want := range map[string]int{
		"/record?offset=x": 400, "/record?offset=-1": 400, "/record?offset=1": 404, "/records?from=99999999999999999999": 400,
		"/hex?file=../../etc/passwd": 404, "/hex?file=nothing": 404, "/queue?topic=../..&id=0": 200, "/nothing": 404, "/queue?topic=T&id=-1": 400,
		"/hex?file=checkpoint&offset=5000": 404, "/records?from=900000000": 200, "/record?offset=0&item=1": 404, "/body?offset=1": 404,
		"/messages?q=tag+%3D%3D": 400, "/messages?since=soon": 400, "/messages?since=today&until=yesterday": 400, "/messages?queue=x": 400,
		"/messages?after=x": 400, "/messages?order=x": 400, "/pending?kind=x": 400, "/group": 400, "/groups?from=999": 200,
		"/messages?q=%22%22": 400, "/messages?keys-from=list": 400, "/messages?q=a&text=b": 400, "/live?tag=||": 400, "/pending?column=x": 400,
		"/messages.csv?key=": 400, "/messages.jsonl?topik=T": 400, "/record?archived=x": 400, "/record?archived=1_0_0_0_T": 404,
	} {
		code, _, _ := get(t, s, target, "localhost")
		require.Equal(t, want, code, target)
	}
}

func TestOnlyLoopbackIsListenedOn(t *testing.T) {
	for _, addr := range []string{"0.0.0.0:0", "[::]:0", ":0", "192.0.2.1:0", "example.org:0", "nonsense"} {
		_, err := report.Listen(t.Context(), addr)
		require.Error(t, err, addr)
	}
	l, err := report.Listen(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestRecordPagesNameTheBatch(t *testing.T) {
	store := torn.New(t, "4.9")
	s, at := reporttest.Server(t, store.Dir), strconv.FormatInt(store.Batches[1][19].PhysicalOffset, 10)
	for _, target := range []string{"/records?from=", "/record?offset="} {
		_, page, _ := get(t, s, target+at, "localhost")
		require.Contains(t, page, "batch at ")
	}
}
