package main

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// linkOf returns the address of the first link of a page with a text.
func (v visitor) linkOf(target, text string) string {
	links := partsOfPage(v.get(target), `href="([^"]*)"[^>]*>`+text+`</a>`)
	require.NotEmpty(v, links, "%s has no link %q", target, text)
	return links[0]
}

// servedStore returns the directory of a store that fill has written.
func servedStore(t *testing.T, fill func(s *rocketstore.Store, put func(m *message.Message, properties ...string))) string {
	dir, anHourAgo := golden.TempDir(t), time.Now().Add(-time.Hour).UnixMilli()
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: 64 << 10, IndexSlots: 64, IndexEntries: 512, Sync: rocketstore.SyncInterval, HoldDelayed: true, Now: func() int64 { return anHourAgo },
	})
	require.NoError(t, err)
	fill(s, func(m *message.Message, properties ...string) {
		m.Properties, err = message.NewProperties(properties...)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), m)
		require.NoError(t, err)
	})
	require.NoError(t, s.Close(t.Context()))
	return dir
}

func TestTheOpenTransactionsOfAGroupAreFoundUnderAnyName(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"PG_库存", "com.shop", "50%", "5%.x", " a", "", message.EscapeName("a.b")} {
		dir := servedStore(t, func(_ *rocketstore.Store, put func(*message.Message, ...string)) {
			for _, g := range []string{group, group, "other"} {
				properties := []string{"TRAN_MSG", "true", message.PropertyProducerGroup, g}
				if g == "" {
					properties = properties[:2]
				}
				put(&message.Message{Topic: "T", SysFlag: message.FlagPrepared}, properties...)
			}
		})
		v, want := visitStore(t, dir), 2
		if group == "" { // no filter selects these alone
			want = 3
		} else {
			require.Equal(t, want, strings.Count(succeeds(t, "tx", dir, "--json", "--group", group), "\n"), group)
		}
		require.Equal(t, want, v.compare(v.linkOf("/", fmt.Sprint(want, " open transactions"))), group)
	}
	v := visitStore(t, golden.Unpack(t, "rocketmq-3.1.4/clean"))
	require.Equal(t, 4, v.compare("/pending?group="+url.QueryEscape("PG_库存")))
}

func TestTheLinkOfOverdueMessagesLeavesOutThoseThatAreNotDue(t *testing.T) {
	t.Parallel()
	v := visitStore(t, servedStore(t, func(_ *rocketstore.Store, put func(*message.Message, ...string)) {
		for _, level := range []string{"1", "18", "2", "18", "18"} { // 18 is two hours
			put(&message.Message{Topic: "T"}, "DELAY", level)
		}
	}))
	require.Equal(t, 2, v.compare(v.linkOf("/", "2 overdue delayed messages")))
	require.Equal(t, 2, v.compare(v.linkOf("/", "2 messages")))
	require.Equal(t, 5, v.compare(v.linkOf("/messages?topic=T", "5 delayed messages")))
}

func TestALagLeadsToItsMessagesAndBookkeepingIsNoMessage(t *testing.T) {
	t.Parallel()
	dir := servedStore(t, func(s *rocketstore.Store, put func(*message.Message, ...string)) {
		for n := range 6 {
			put(&message.Message{Topic: "T", Body: fmt.Append(nil, "job-", n)})
		}
		q, err := workqueue.Open(s, "T", "a.b", nil)
		require.NoError(t, err)
		jobs, err := q.Receive(t.Context(), 4)
		require.NoError(t, err)
		require.NoError(t, jobs[0].Fail(t.Context(), os.ErrClosed, time.Hour))
		require.NoError(t, jobs[1].Ack(t.Context()))
		require.NoError(t, jobs[3].Ack(t.Context()))
	})
	v := visitStore(t, dir)
	behind := v.linkOf("/", "4 messages")
	require.Equal(t, 4, v.compare(behind))
	require.Equal(t, []string{"job-0", "job-2", "job-4", "job-5"}, partsOfPage(v.get(behind), `class="preview">([^<]*)`))
	require.Equal(t, 4, v.compare(v.linkOf("/group?name=a.b", "4")))
	require.Equal(t, 1, v.compare(behind+"&q=job-4"))

	require.Greater(t, len(recordRows(t, "cat", dir)), 6)
	require.Equal(t, 6, v.compare("/messages"))

	status, _, errOut := call(t, "cat", dir, "--behind", "a.c")
	require.Equal(t, 2, status)
	require.Contains(t, errOut, `"a.c" has no stored offset`)
}

func TestAFilterNeverTurnsAKeyIntoText(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.ShopStore(t))
	for filter, want := range map[string]int{
		"": 1, "since=2027-01-15+08:02": 0, "tag=paid": 0, "from-offset=1000": 0, "to-offset=9000": 1, "where=queueOffset>1": 0,
		"key=order-1+order-10": 1, "key=order-10+order-11": 0, "key=order-10&where=queue==0||queue==1": 0,
	} {
		require.Contains(t, v.get("/messages?q=order-1&"+filter), fmt.Sprintf(`"matches">%d message`, want), filter)
	}
	v = visitStore(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	require.Contains(t, v.get("/messages?q=key1&since=1795984500462"), `"matches">0 messages`)
}

func TestNoBarLeadsOutOfTheTimeRange(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.ShopStore(t))
	for _, end := range []string{"08:10:20.5Z", "09:50:10Z"} {
		since, until := "2027-01-15T08:10:20Z", "2027-01-15T"+end
		times := partsOfPage(v.get("/messages?q=@&since=2027-01-15T08:09:59.99Z&until="+until), `data-until="([^"]*)"`)
		require.Equal(t, until, times[len(times)-1])
		require.Equal(t, since, partsOfPage(v.get("/messages?since="+since), `data-since="([^"]*)"`)[0])
	}
}

func TestTheQueuePagesShowUnitsGapsAndBatchQueues(t *testing.T) {
	t.Parallel()
	const units = `class="unit"><td class="n">([^<]*)`
	require.Equal(t, []string{"0"}, partsOfPage(visitStore(t, golden.Unpack(t, "shop-4.9.7/orders")).get("/queue?topic=Reviews&id=0"), units))

	v := visitStore(t, golden.Unpack(t, "rocketmq-5.3.3/batchcq"))
	batches := partsOfPage(v.get("/queues"), `href="([^"]*)">[^<]*</a> <span class="badge">batch queue`)
	require.NotEmpty(t, batches)
	page := v.get(batches[0])
	require.Len(t, v.partsOfList(page, units), strings.Count(v.run(page, "--json"), "\n"))

	dir := reporttest.ShopStore(t)
	f, err := os.OpenFile(filepath.Join(dir, "consumequeue/Orders/0/00000000000000000000"), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 3*20), 5*20)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	v = visitStore(t, dir)
	page = v.get("/queue?topic=Orders")
	require.Regexp(t, `(?s)5 to 7</td><td[^>]*>A gap.*zeros where units should be`, page)
	require.Len(t, v.partsOfList(page, units), 117)
}

func TestTheListsOfQueuesAndFilesReachAllRows(t *testing.T) {
	longtest.Only(t)
	dir := reporttest.ShopStore(t)
	for id := range 1001 {
		folder := filepath.Join(dir, "consumequeue/Many", fmt.Sprint(id))
		require.NoError(t, os.MkdirAll(folder, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(folder, "00000000000000000000"), nil, 0o600))
	}
	v := visitStore(t, dir)
	for _, target := range []string{"/queues", "/hex"} {
		require.Len(t, v.partsOfList(v.get(target), `>(Many|consumequeue/Many/[\d/]+)</a>`), 1001, target)
	}
}

func TestThePageOfTransactionsNamesDamageAndReachesAllRows(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/torn-prepared")
	page := visitStore(t, dir).get("/transactions")
	_, _, errOut := call(t, "tx", dir, "--open")
	warnings := partsOfPage(page, `<li>.*?, offset \d+: (.*?)</li>`)
	require.NotEmpty(t, warnings)
	for _, warning := range warnings {
		require.Contains(t, errOut, warning)
	}
	require.Contains(t, page, "The message is damaged or missing.")

	v := visitStore(t, servedStore(t, func(_ *rocketstore.Store, put func(*message.Message, ...string)) {
		for range 120 {
			put(&message.Message{Topic: "T", SysFlag: message.FlagPrepared}, "TRAN_MSG", "true", message.PropertyProducerGroup, "g")
		}
	}))
	const rows = `data-label="Message at"><a href="([^"]*)"`
	all := v.partsOfList(v.get("/transactions"), rows)
	require.Len(t, all, 120)
	require.Equal(t, all[50:], v.partsOfList(v.get(v.linkOf("/", "and 70 more")), rows))
}
