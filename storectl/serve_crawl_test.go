package main

import (
	"html"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
)

// crawler follows the links of a store's pages. Each must lead to a page, and a link with a number to a list of that length.
//
// The links have no end: each search offers narrower ones, and each byte has a page. So the crawler sorts them into kinds, by the
// page that has them, their path and the names of their parameters. It follows a few links of each kind, and goes one step
// beyond a search. Outside a search, it follows each link with a number.
type crawler struct {
	visitor
	each    int            // links of a kind
	taken   map[string]int // by kind
	visited map[string]bool
}

// link is an anchor of a page.
type link struct {
	to    *url.URL
	count int // -1 if it has none
}

var (
	anchorOfPage = regexp.MustCompile(`(?s)<a [^>]*?href="([^"#]+)"[^>]*>(.*?)</a>`)
	tagOfPage    = regexp.MustCompile(`<[^>]*>`)
	// countOfLink matches "18", "2 dead letters", "timer 19", "and 3 more", and the title of a bar.
	countOfLink = regexp.MustCompile(`^(?:[a-z-]+ |.*Z: )?(\d[\d,]*)(?: [a-z -]+)?$`)
	// rowsOfList has the pattern of a row for each path that lists what a link can count.
	rowsOfList = map[string]string{
		"./messages": `(class="open")`, "./pending": `(class="open")`, "./records": `(class="open")`, "./transactions": `(class="transaction")`,
	}
)

func numberOfPage(text string) int {
	n, _ := strconv.Atoi(strings.ReplaceAll(text, ",", ""))
	return n
}

func (c *crawler) links(from *url.URL, page string) (all []link) {
	for _, m := range anchorOfPage.FindAllStringSubmatch(page, -1) {
		to, err := url.Parse(html.UnescapeString(m[1]))
		require.NoError(c, err)
		require.True(c, strings.HasPrefix(to.Path, "./"), "%s: the link %s loses the token", from, to)
		l := link{to, -1}
		number := countOfLink.FindStringSubmatch(tagOfPage.ReplaceAllString(m[2], ""))
		if number != nil && rowsOfList[to.Path] != "" && from.Path != "./record" { // there, a number is a key or an offset
			l.count = numberOfPage(number[1])
		}
		all = append(all, l)
	}
	return all
}

func isSearch(u *url.URL) bool {
	return u.Path == "./messages" || u.Path == "./pending" || u.Path == "./live"
}

// takes reports whether the kind of a link still has room.
func (c *crawler) takes(from *url.URL, l link, purpose string) bool {
	kind := strings.Join(append(slices.Sorted(maps.Keys(l.to.Query())), from.Path, l.to.Path, purpose), " ")
	c.taken[kind]++
	return c.taken[kind] <= c.each
}

// crawl visits the links of a page.
func (c *crawler) crawl(from *url.URL, page string) {
	for _, l := range c.links(from, page) {
		target := l.to.String()
		key := target + " " + strconv.Itoa(l.count)
		if c.visited[key] {
			continue
		}
		isCount := l.count >= 0 && !isSearch(from)
		if !isCount && !c.takes(from, l, strconv.FormatBool(l.count > 0)) {
			continue
		}
		c.visited[key] = true
		next := c.get(target)
		if l.to.Path == "./body" || filepath.Ext(l.to.Path[1:]) != "" {
			continue
		}
		require.Equal(c, 1, strings.Count(next, "<script"), target)
		require.NotContains(c, next, "<b>", target)
		if l.count >= 0 {
			c.compareCount(from, l, next)
		}
		if isSearch(from) && isSearch(l.to) || !c.takes(from, l, "crawl") {
			continue
		}
		if strings.Contains(next, `title="Download`) && !l.to.Query().Has("after") {
			c.compare(target)
		}
		c.crawl(l.to, next)
	}
}

// compareCount compares the number on a link with the rows behind it, and with the number on that page.
func (c *crawler) compareCount(from *url.URL, l link, page string) {
	rows := len(c.partsOfList(page, rowsOfList[l.to.Path]))
	for _, shown := range append(partsOfPage(page, `id="matches">([\d,]+)`), partsOfPage(page, `aria-current="true">\S+ <strong>([\d,]+)`)...) {
		require.Equal(c, numberOfPage(shown), rows, l.to.String())
	}
	require.Equal(c, l.count, rows, "%s links to %s", from, l.to)
}

func crawlStore(t *testing.T, dir string, each int) {
	before := golden.Snapshot(t, dir)
	c := &crawler{visitStore(t, dir), each, map[string]int{}, map[string]bool{}}
	c.crawl(&url.URL{Path: "./"}, c.get("/"))
	for _, path := range []string{"messages", "live", "topics", "groups", "pending", "records", "queues", "transactions", "hex"} {
		require.True(t, c.visited["./"+path+" -1"], path)
	}
	require.Equal(t, before, golden.Snapshot(t, dir))
}

func TestEachLinkLeadsToWhatItCounts(t *testing.T) {
	t.Parallel()
	each := longtest.Size(1, 2)
	for name, build := range map[string]func(testing.TB) string{"bad day": reporttest.BadDayStore, "evil": reporttest.EvilStore} {
		t.Run(name, func(t *testing.T) { crawlStore(t, build(t), each) })
	}
}

func TestEachLinkLeadsToWhatItCountsInEachStore(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	t.Parallel()
	for _, name := range golden.All() {
		t.Run(strings.TrimPrefix(name, "../"), func(t *testing.T) {
			t.Parallel()
			crawlStore(t, golden.Unpack(t, name), 1)
		})
	}
	cases, err := filepath.Glob("../testdata/cases/*/store")
	require.NoError(t, err)
	for _, dir := range cases {
		t.Run("cases/"+filepath.Base(filepath.Dir(dir)), func(t *testing.T) { crawlStore(t, dir, 1) })
	}
}
