package main

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/reporttest"
)

// getIn returns a page for a user who has chosen a time zone.
func (v visitor) getIn(zone, target string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, reporttest.Address(v.server, target), nil)
	r.Header.Set("Cookie", "rocketstore-zone="+zone)
	v.server.ServeHTTP(w, r)
	require.Equal(v, http.StatusOK, w.Code, target)
	return html.UnescapeString(w.Body.String())
}

func TestTheBrowserShowsTheChosenZone(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.BadDayStore(t))
	for _, target := range []string{"/", "/messages", "/record?offset=0", "/pending", "/group?name=billing", "/topics", "/records", "/transactions"} {
		page := v.getIn("Asia/Kolkata", target)
		require.Contains(t, page, "Times are shown in Asia/Kolkata.", target)
		require.Regexp(t, `\d\d:\d\d\.\d{3}\+05:30`, page, target)
		withoutCommands := regexp.MustCompile(`<code>storectl [^<]*`).ReplaceAllString(page, "")
		require.Empty(t, partsOfPage(withoutCommands, `>[^<>]*(\d{4}-\d\d-\d\d[ T][\d:.]+Z)`), target)
		require.NotContains(t, html.UnescapeString(v.get(target)), "+05:30", "the next user has chosen nothing")
	}
}

func TestTheBrowserSaysThatItLacksAZone(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.ShopStore(t))
	for _, zone := range []string{"Mars/Olympus", "Local", "../UTC"} {
		page := v.getIn(zone, "/messages")
		require.Contains(t, page, "does not know the time zone "+zone)
		require.Contains(t, page, "Times are shown in UTC.")
	}
}

func TestALocalTimeOfTheBrowserFindsItsMessageEverywhere(t *testing.T) {
	t.Parallel()
	dir := reporttest.ShopStore(t)
	v := visitStore(t, dir)
	for _, zone := range []string{"UTC", "Asia/Shanghai", "America/St_Johns"} {
		shown := partsOfPage(v.getIn(zone, "/messages"), `class="open" href="[^"]*">([^<]*)`)[3]
		require.Equal(t, "1\n", succeeds(t, "cat", dir, "--since", shown, "--until", shown, "--count"), shown)
		bare := shown[:len("2026-11-29 20:35:00.000")]
		for _, query := range []url.Values{
			{"since": {shown}, "until": {shown}},
			{"since": {bare}, "until": {bare}},
			{"q": {"stored == " + strconv.Quote(shown)}},
		} {
			page := v.getIn(zone, "/messages?"+query.Encode())
			require.Equal(t, []string{shown}, partsOfPage(page, `class="open" href="[^"]*">([^<]*)`), query)
		}
	}
}

func TestTheBrowsersInputsAreLocalAndItsAddressIsNot(t *testing.T) {
	t.Parallel()
	page := visitStore(t, reporttest.ShopStore(t)).getIn("Asia/Shanghai", "/messages?since=2027-01-15+17:00")
	require.Contains(t, page, "Since (Asia/Shanghai)")
	require.Contains(t, page, `name="since" value="2027-01-15T17:00:00+08:00"`)
	require.Contains(t, page, `data-address="./messages?since=2027-01-15T09%3A00%3A00Z"`)
}
