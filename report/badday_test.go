package report_test

import (
	"encoding/csv"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
)

// words returns the text of a page.
func words(page string) string {
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " ")), " ")
}

func TestTheFirstPageAnswersThreeQuestions(t *testing.T) {
	dir := reporttest.BadDayStore(t)
	for _, page := range []string{shown(t, reporttest.Server(t, dir), "/"), reporttest.Page(t, dir)} {
		top, _, _ := strings.Cut(words(page), "Written by")
		require.Regexp(t, `Is the store sound\? Healthy\..* Who is behind\? 1 group\. billing by 18 messages .*`+
			`What is stuck\? 3 messages \. 2 dead letters of billing .* 1 open transaction of shop`, top)
		require.NotRegexp(t, `\b1 [a-z]+s\b`, words(page))
	}
	require.Contains(t, reporttest.Page(t, golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc")), " in what could be read.")
}

func TestJSONEscapesAreSearchedAndShownAsLetters(t *testing.T) {
	s := reporttest.Server(t, reporttest.BadDayStore(t))
	list := shown(t, s, "/messages?topic=Orders&q=张伟")
	require.Contains(t, list, `"matches">20 messages`)
	escaped := regexp.MustCompile(`/record\?offset=\d+`).FindString(list)
	for _, page := range []string{list, shown(t, s, escaped), shown(t, s, "/messages?column=body.user"), shown(t, s, "/pending")} {
		require.Contains(t, page, `"张伟"`)
		require.NotContains(t, page, `\u5f20`)
	}
}

func TestAnEmptyListExplainsItself(t *testing.T) {
	s := reporttest.Server(t, reporttest.BadDayStore(t))
	for target, want := range map[string]string{
		"/messages?topic=Order": `nearest name is "Orders"`, "/pending?topic=Order": `nearest name is "Orders"`,
		"/messages?since=2024-01-01": "covers 2023-11-14", "/messages?q=body.amout>1": "no message has",
		"/messages?topic=Orders&q=order-32": "uncommitted",
	} {
		require.Contains(t, shown(t, s, target), want, target)
	}
}

func TestColumnsInCSVKeepNumbersAndRunNoFormula(t *testing.T) {
	s := reporttest.Server(t, reporttest.BadDayStore(t))
	_, text, head := get(t, s, "/messages.csv?q=order-2&column=body.amount,body.user.name,body.user.id,-body.none", "localhost")
	require.Contains(t, head.Get("Content-Disposition"), "attachment")
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 2)
	require.Contains(t, rows[0], "'-body.none")
	require.Equal(t, []string{"-3.50", "'" + reporttest.Formula, "'9007199254740992", ""}, rows[1][len(rows[1])-4:])
}

func TestNoCommandIsShownThatThePageWouldChange(t *testing.T) {
	page := shown(t, reporttest.Server(t, reporttest.BadDayStore(t)), "/messages?q=a%0Ab")
	require.Contains(t, page, "No command is shown")
	require.NotContains(t, page, "storectl cat")
}
