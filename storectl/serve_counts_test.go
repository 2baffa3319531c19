package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/mappedfile"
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
	link := partsOfPage(v.get("/"), `href="([^"]*)">4 open transactions</a> of PG_库存`)
	require.Len(t, link, 1)
	require.Equal(t, 4, v.compare(link[0]))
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
		q, err := workqueue.Open(s, "T", message.EscapeName("a.b"), nil)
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

	require.Less(t, v.compare("/messages"), len(recordRows(t, "cat", dir)))

	status, _, errOut := call(t, "cat", dir, "--behind", "a.c")
	require.Equal(t, 2, status)
	require.Contains(t, errOut, `"a.c" has no stored offset`)
}

func TestAListThatIsShorterThanItsLagSaysSo(t *testing.T) {
	t.Parallel()
	h := planted.New(t, reporttest.BadDayStore(t))
	lost := recordRows(t, "cat", h.Dir)[20]
	h.Zero(lost.File, lost.PhysicalOffset, int64(lost.StoreSize))
	v := visitStore(t, h.Dir)
	require.Regexp(t, `(?s)"matches">17 messages.*The lag is 18\.`, v.get(v.linkOf("/", "18 messages")))
}

func TestATopicWithoutEscapesHasItsLinks(t *testing.T) {
	t.Parallel()
	h := planted.New(t, golden.Unpack(t, "shop-4.9.7/orders"))
	for _, r := range recordRows(t, "cat", h.Dir, "--topic", "Reviews") {
		h.Write(r.File, strings.ReplaceAll(h.Read(r.File), "\x07Reviews", "\x07a.%库s"))
	}
	h.Move("consumequeue/Reviews", "consumequeue/a.%库s")
	v := visitStore(t, h.Dir)
	require.Positive(t, v.compare(v.linkOf("/topics", "a.%库s")))
	page := v.get(v.linkOf("/queues", "a.%库s"))
	require.Contains(t, page, `class="unit"`)
	require.Contains(t, v.run(page), "a.%库s")
}

func TestARemovedKeyIsInTheListAndInItsCommand(t *testing.T) {
	t.Parallel()
	v := visitStore(t, servedStore(t, func(s *rocketstore.Store, put func(*message.Message, ...string)) {
		for _, key := range []string{"k1", "k1", "k10"} {
			put(&message.Message{Topic: "T"}, "KEYS", key)
		}
		require.NoError(t, s.Trim(t.Context(), "T", 0, 1))
	}))
	require.Equal(t, 2, v.compare("/messages?q=k1"))
}

func TestAnArchivedCopyReplacesADamagedRecordInTheList(t *testing.T) {
	longtest.Only(t)
	h := planted.New(t, golden.Unpack(t, golden.Tiered))
	r := recordRows(t, "cat", h.Dir, "--topic", "AmberOrders", "--queue", "0", "--from-queue-offset", "50")[0]
	start, _ := mappedfile.ParseSegmentName(filepath.Base(r.File))
	h.Xor(r.File, r.PhysicalOffset-start+88) // in the body
	v, target := visitStore(t, h.Dir), "/messages?topic=AmberOrders"
	require.Contains(t, v.get(target), "wrong CRC")
	v.compare(target)
	require.Empty(t, v.partsOfList(v.get(target), `>(damaged)<`))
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

func TestTheRangeOfRecordsStaysInTheFormAndInTheCommand(t *testing.T) {
	t.Parallel()
	v := visitStore(t, servedStore(t, func(_ *rocketstore.Store, put func(*message.Message, ...string)) {
		for range 200 {
			put(&message.Message{Topic: "T"})
		}
	}))
	end := v.partsOfList(v.get("/records"), `class="open" href="[^"]*offset=(\d+)"`)[150]
	page := v.get("/records?to=" + end)
	require.Len(t, v.partsOfList(page, `(class="open")`), 150)
	require.Equal(t, 150, strings.Count(v.run(page, "--json"), "\n"))
	require.Equal(t, []string{end}, partsOfPage(page, `name="to" [^>]*value="(\d*)"`))
}

func TestAListRefusesAFilterThatItDoesNotHave(t *testing.T) {
	t.Parallel()
	v := visitStore(t, reporttest.BadDayStore(t))
	for target, name := range map[string]string{"/messages?group=a": "group", "/messages?topik=T": "topik", "/pending?q=a": "q", "/live?behind=a": "behind"} {
		w := httptest.NewRecorder()
		v.server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, reporttest.Address(v.server, target), nil))
		require.Equal(t, http.StatusBadRequest, w.Code, target)
		require.Contains(t, w.Body.String(), name+": this list has no such parameter")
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

	h := planted.New(t, reporttest.ShopStore(t))
	h.Zero("consumequeue/Orders/0/00000000000000000000", 5*20, 3*20)
	v = visitStore(t, h.Dir)
	page = v.get("/queue?topic=Orders")
	require.Regexp(t, `(?s)5 to 7</td><td[^>]*>A gap.*zeros where units should be`, page)
	require.Len(t, v.partsOfList(page, units), 117)
}

func TestTheListsOfQueuesAndFilesReachAllRows(t *testing.T) {
	longtest.Only(t)
	dir := reporttest.ShopStore(t)
	for id := range 1001 {
		folder := filepath.Join(dir, "consumequeue/Many", strconv.Itoa(id))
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
	for _, text := range []string{page, errOut} {
		require.Contains(t, text, "record 12 is open, but no message starts at 39493 in the log")
		require.Contains(t, text, "its lengths do not add up")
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
