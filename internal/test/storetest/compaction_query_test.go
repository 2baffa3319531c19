package storetest

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/message"
)

const (
	pricesLog   = compactlog.LogRoot + "/Prices/0"
	pricesWords = compactlog.OwnRoot + "/Prices/0/keys/words"
	// indexedKeys is enough for a queue to get an index of words.
	indexedKeys = 2100
)

func newIndexedPrices(t *testing.T) *prices {
	p := newPrices(t, func(o *rocketstore.Options) {
		o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = 256<<10, 200_000, 1024, 20_000
		o.Compaction = rocketstore.Compaction{SegmentSize: 2 << 20, QueueSegmentSize: 1 << 20}
	})
	p.setItems(0, indexedKeys, "first")
	return p
}

// setItems puts values whose keys have two words. Seven shops share the items.
func (p *prices) setItems(from, to int, value string) {
	for i := from; i < to; i++ {
		p.clock.Add(1)
		properties, err := message.NewProperties("KEYS", fmt.Sprintf("item%d shop%d", i, i%7), "UNIQ_KEY", fmt.Sprint(value, i))
		require.NoError(p.t, err)
		_, err = p.Put(p.t.Context(), &message.Message{Topic: "Prices", Body: fmt.Appendf(nil, "<%s %d>", value, i), Properties: properties})
		require.NoError(p.t, err)
	}
}

// query returns the bodies that Query yields, and its last error.
func (p *prices) query(word string) (bodies []string, last error) {
	for r, err := range p.Query(p.t.Context(), rocketstore.QueryRequest{Topic: "Prices", Key: word}) {
		if err != nil {
			last = err
		} else {
			bodies = append(bodies, string(r.Body))
		}
	}
	return bodies, last
}

// checkQueries compares queries with a replay of the queue. The commit log must have lost the values that rounds have dropped.
func (p *prices) checkQueries() {
	p.t.Helper()
	want := map[string][]string{}
	for r, err := range p.Messages("Prices", 0, 0) {
		require.NoError(p.t, err)
		for _, word := range append(strings.Fields(string(compactlog.Key(&r))), string(message.Lookup(r.Properties, "UNIQ_KEY"))) {
			want[word] = slices.Insert(want[word], 0, string(r.Body))
		}
	}
	for _, word := range []string{"item0", "item9", "item2099", "item2105", "shop3", "first5", "first900", "second5", "third2101", "item1 shop1", "none"} {
		got, err := p.query(word)
		require.NoError(p.t, err)
		require.Equal(p.t, want[word], got, word)
	}
}

// spoil overwrites a text in the only file of a folder, or its first bytes, and opens the store again.
func (p *prices) spoil(folder, text string) {
	entries, err := p.disk.ReadDir(folder)
	require.NoError(p.t, err)
	require.Len(p.t, entries, 1)
	name := folder + "/" + entries[0].Name()
	content := fileBytes(p.t, p.disk, name)
	length := len(text)
	if text == "" {
		length = len(content) * 9 / 10 // the entries, but not the fences
	}
	f, err := p.disk.OpenFile(name, os.O_RDWR, 0)
	require.NoError(p.t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("?"), length), int64(bytes.Index(content, []byte(text))))
	require.NoError(p.t, err)
	p.kill()
}

func TestQueryFindsEachWordOfACompactedTopicWithAndWithoutItsIndex(t *testing.T) {
	p := newIndexedPrices(t)
	for _, step := range []func(){
		p.compact,
		func() { p.setItems(0, 10, "second") }, // they follow the index, and their keys have two values
		p.kill,
		p.compact, // it drops indexed records
		func() { p.spoil(pricesWords, "") },
		func() { p.setItems(indexedKeys, indexedKeys+10, "third"); p.compact() },
		func() { require.NoError(t, p.Trim(t.Context(), "Prices", 0, 1000)) },
	} {
		step()
		p.expireAll()
		p.checkQueries()
	}
}

func TestQueryOfACompactedTopicReadsOnlyItsMatches(t *testing.T) {
	p := newIndexedPrices(t)
	p.compact()
	p.expireAll()
	p.spoil(pricesLog, "<first 700>")
	got, err := p.query("item701")
	require.NoError(t, err)
	require.Equal(t, []string{"<first 701>"}, got)
	got, err = p.query("shop0")
	require.ErrorIs(t, err, rocketstore.ErrCorrupt)
	require.Len(t, got, indexedKeys/7-1)
}

func TestTheIndexOfWordsForgetsWhatACutTakes(t *testing.T) {
	p := newIndexedPrices(t)
	_, end := p.Bounds()
	p.setItems(indexedKeys, indexedKeys+10, "second")
	p.compact()
	require.NoError(t, p.Truncate(t.Context(), end))
	p.setItems(indexedKeys, indexedKeys+10, "third")
	p.expireAll()
	p.checkQueries()
}
