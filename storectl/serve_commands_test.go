package main

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/internal/text/shell"
	"github.com/rocketstore/rocketstore/report"
)

// visitor reads the pages of a store, and runs the commands that they show.
type visitor struct {
	*testing.T
	server *report.Server
}

func visitStore(t *testing.T, dir string) visitor {
	t.Helper()
	d, err := inspect.Open(os.DirFS(dir))
	require.NoError(t, err)
	s, err := report.NewServer(d, dir)
	require.NoError(t, err)
	return visitor{t, s}
}

func (v visitor) get(target string) string {
	w := httptest.NewRecorder()
	v.server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, reporttest.Address(v.server, target), nil))
	require.Equal(v, http.StatusOK, w.Code, target)
	require.Empty(v, partsOfPage(w.Body.String(), `role="alert">(.*)`), target)
	return w.Body.String()
}

func partsOfPage(page, pattern string) (parts []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		parts = append(parts, html.UnescapeString(m[1]))
	}
	return parts
}

// run returns the output of all commands on a page.
func (v visitor) run(page string, more ...string) string {
	commands := partsOfPage(page, `<code>storectl (.*?)</code>`)
	require.NotEmpty(v, commands)
	var all strings.Builder
	for _, command := range commands {
		status, out, errOut := call(v.T, append(shell.Split(command), more...)...)
		require.Less(v, status, 2, "%s: %s", command, errOut)
		all.WriteString(out)
	}
	return all.String()
}

// compare requires the same messages in a list, its downloads and its command. It returns their number.
func (v visitor) compare(target string) int {
	page := v.get(target)
	downloads := partsOfPage(page, `href="([^"]*)" title="Download`)
	require.Len(v, downloads, 2, target)
	sheet := v.get(downloads[1])
	require.Equal(v, v.run(page, "--format", "csv"), sheet, target)
	cells, err := csv.NewReader(strings.NewReader(sheet)).ReadAll()
	require.NoError(v, err, target)
	printed, sent := slices.Collect(strings.Lines(v.run(page, "--json"))), slices.Collect(strings.Lines(v.get(downloads[0])))
	require.Equal(v, []int{len(printed), len(printed)}, []int{len(sent), len(cells) - 1}, target)
	var want, listed []string
	for i, line := range printed {
		if line != sent[i] {
			require.JSONEq(v, line, sent[i], target)
		}
		var row struct{ PhysicalOffset json.Number }
		require.NoError(v, json.Unmarshal([]byte(line), &row))
		want = append(want, row.PhysicalOffset.String())
	}
	for _, link := range v.partsOfList(page, `class="open" href="([^"]*)"`) {
		_, offset, _ := strings.Cut(link, "offset=")
		listed = append(listed, cmp.Or(offset, "-1"))
	}
	slices.Sort(want)
	slices.Sort(listed)
	require.Equal(v, want, listed, target)
	return len(want)
}

// partsOfList is partsOfPage for a page and all that follow it.
func (v visitor) partsOfList(page, pattern string) []string {
	parts := partsOfPage(page, pattern)
	if next := partsOfPage(page, `rel="next" href="([^"]*)"`); next != nil {
		return append(parts, v.partsOfList(v.get(next[0]), pattern)...)
	}
	return parts
}

func TestAListItsDownloadsAndItsCommandAgree(t *testing.T) {
	t.Parallel()
	dir := reporttest.BadDayStore(t)
	v, rows := visitStore(t, dir), recordRows(t, "cat", dir)
	for query, want := range map[string]int{
		"": 33, "q=张伟&topic=Orders&column=body.amount,body.user": 20, "q=order-1&queue=0&tag=open&column=keys": 1, "q=order-1&whole=1": 11,
		"q=" + rows[3].MsgID: 1, "id=" + rows[3].MsgID: 1, "text=" + url.QueryEscape(reporttest.Formula): 11, "q=-5.50": 1,
		"q=body.amount<0": 5, "where=body.amount<0&tag=paid||none": 3, "key=order-1+order-2": 2, "topic=Orders&topic=%25DLQ%25billing": 32,
		"property=region=r1&transaction=none": 7, "selector=region='r4'&since=2023-11-14&until=2023-11-15": 6, "from-queue-offset=5&to-queue-offset=9": 4,
		fmt.Sprintf("from-offset=%d&to-offset=%d", rows[2].PhysicalOffset, rows[5].PhysicalOffset): 3,
	} {
		require.Equal(t, want, v.compare("/messages?"+query), query)
	}
	for query, want := range map[string]int{"": 3, "kind=dead&column=body.user.name": 2, "group=billing&topic=Orders&tag=paid": 1} {
		require.Equal(t, want, v.compare("/pending?"+query), query)
	}
	evil := url.QueryEscape(reporttest.Evil)
	require.Equal(t, 1, visitStore(t, reporttest.EvilStore(t)).compare("/messages?q="+evil+"&topic="+evil+"&tag="+evil))
}

func TestListsOfArchivesAndBatchesAgreeWithTheirCommands(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, mark := range map[string]string{golden.Compacted: "archived", golden.Tiered: "archived", "rocketmq-5.3.3/batchcq": "item"} {
		v := visitStore(t, golden.Unpack(t, name))
		v.compare("/messages")
		first := v.get("/messages?order=oldest")
		v.compare("/messages?q=" + url.QueryEscape(partsOfPage(first, `class="key">(.*?)<`)[0]))
		links := partsOfPage(first, `href="\.(/record\?`+mark+`[^"]*)"`)
		require.NotEmpty(t, links, name)
		page := v.get(links[0])
		require.Contains(t, v.run(page), `"queueOffset":`+partsOfPage(page, `Queue offset</dt><dd>(\d+)`)[0]+",")
	}
}

func TestTheOtherPagesAgreeWithTheirCommands(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.BadDayStore(t))
	for _, tt := range []struct{ target, both, neither string }{
		{"/", `(?s)ealthy.*billing.*18.*dead`, "ot healthy"},
		{"/topics?name=ORD", `Orders\s+30\s`, "DLQ"},
		{"/groups?name=ill", `(?s)billing.*\s18\s`, "mail"},
		{"/group?name=billing", `Orders\s+0\s+12\s+30\s+18\s`, "mail"},
		{"/record?offset=0", `(?s)张伟.*queue unit.*stored`, "order-1"},
		{"/records?topic=%25DLQ%25billing", `%DLQ%billing\s+0\s+1\s`, "Orders"},
		{"/queues", `%DLQ%billing\s+0`, "mail"},
		{"/queue?topic=Orders", `\s29\s`, "DLQ"},
		{"/transactions", "shop", "billing"},
		{"/hex?file=commitlog/00000000000000000000&offset=4", "da a3 20 a7", "order-1"},
		{"/messages?key=order-1&column=body.amount,body.user.name", `-4.50\s+张伟`, "order-2"},
	} {
		page := v.get(tt.target)
		for _, text := range []string{v.run(page), regexp.MustCompile(`(?s)^.*<main|<[^>]*>`).ReplaceAllString(page, " ")} {
			require.Regexp(t, tt.both, text, tt.target)
			require.NotContains(t, text, tt.neither, tt.target)
		}
	}
}

func TestMistakesInColumnsAndGroupsAreNamed(t *testing.T) {
	t.Parallel()
	dir := reporttest.BadDayStore(t)
	for command, want := range map[string]string{
		"cat --column=": "empty", "cat --column tag --format body": "prints no columns", "tail --column body.amout": "has a value in the column body.amout",
		"top --group billing": "--by lag", "top --by lag --group biling": `"biling" has no stored offset`,
	} {
		_, _, errOut := call(t, append(strings.Fields(command), dir)...)
		require.Contains(t, errOut, want, command)
	}
}
