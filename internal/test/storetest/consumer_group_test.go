package storetest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func (d *depot) putWords(topic, words string) {
	for word := range strings.FieldsSeq(words) {
		d.put(&message.Message{Topic: topic, Body: []byte(word)})
	}
}

// follow reads and commits in the background. Its result returns what has come since the last call.
func (d *depot) follow(c rocketstore.Cursor) (news func() string) {
	got := make(chan string, 100)
	go func() {
		for r, err := range c.Tail(d.Context()) {
			if err == nil {
				err = c.Commit(r)
			}
			got <- wordFor(&r, err)
		}
	}()
	return func() string { return wordsAfterASecond(got) }
}

func wordsAfterASecond(got <-chan string) string {
	time.Sleep(time.Second)
	var words []string
	for len(got) > 0 {
		words = append(words, <-got)
	}
	return strings.Join(words, " ")
}

// wordFor returns the body of a record, or a word for its error.
func wordFor(r *commitlog.Record, err error) string {
	outside, isOutside := errors.AsType[*rocketstore.OffsetError](err)
	switch {
	case err == nil:
		return string(r.Body)
	case errors.Is(err, rocketstore.ErrClosed):
		return "closed"
	case errors.Is(err, rocketstore.ErrCorrupt):
		return "damage"
	case isOutside && outside.Offset < outside.Min:
		return "gap"
	}
	return err.Error()
}

func TestAWaitingCursorObeysEachChangeOfItsGroup(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		ctx, g, c := d.Context(), d.ConsumerGroup("g"), d.Cursor("T", "g", 0)
		d.putWords("T", "a b")
		news := d.follow(c)
		require.Equal(d, "a b", news())
		require.NoError(d, g.Reset(ctx, "T", time.Time{}))
		require.Equal(d, "a b", news())
		require.NoError(d, g.Pause(ctx))
		d.putWords("T", "skipped")
		require.Empty(d, news())
		for m, err := range c.Messages() {
			d.Fatal("a paused cursor yields", m, err)
		}
		require.NoError(d, g.Reset(ctx, "T", time.Now().Add(time.Hour)))
		d.putWords("T", "trimmed c")
		require.Empty(d, news())
		require.NoError(d, errors.Join(d.Trim(ctx, "T", 0, 4), g.Resume(ctx)))
		require.Equal(d, "gap c", news())
		require.NoError(d, errors.Join(g.Pause(ctx), g.Delete(ctx)))
		require.Equal(d, "closed", news())
		require.Empty(d, (*assembly.Store)(d.Store).ConsumedTopics("g"))

		news = d.follow(c)
		require.Equal(d, "c", news())
		require.NoError(d, g.Pause(ctx))
		d.putWords("T", "d")
		require.Empty(d, news())
		require.NoError(d, d.Close(ctx))
		require.Equal(d, "closed", news())
	})
}

func TestALateCommitDoesNotUndoAReset(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		c := d.Cursor("T", "g", 0)
		d.putWords("T", "a b c")
		readAll := func() (last commitlog.Record) {
			for r, err := range c.Messages() {
				require.NoError(d, err)
				last = r
			}
			return last
		}
		late := readAll()
		require.NoError(d, d.ConsumerGroup("g").Reset(d.Context(), "T", time.Time{}))
		require.NoError(d, c.Commit(late))
		require.Zero(d, c.Offset())
		require.NoError(d, c.Commit(readAll()))
		require.EqualValues(d, 3, c.Offset())
	})
}

func TestAGroupRefusesWhatItCannotDo(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Tables = []config.Table{new(config.SubscriptionGroups)} }, func(d *depot) {
		ctx, g := d.Context(), d.ConsumerGroup("g")
		d.SetConsumerOffset("T", "g", 0, 0)
		require.ErrorIs(d, g.Pause(ctx), errors.ErrUnsupported)
		require.ErrorContains(d, g.Reset(ctx, "%RETRY%g_T", time.Time{}), "name their topic, T")
		require.ErrorContains(d, g.Reset(ctx, "a b", time.Time{}), "invalid topic")
		require.ErrorContains(d, d.ConsumerGroup("a b").Delete(ctx), "invalid group")
		require.ErrorContains(d, d.ConsumerGroup(names.TransactionGroup).Delete(ctx), "reserved")
		require.ErrorIs(d, d.ConsumerGroup("h").Delete(ctx), rocketstore.ErrNotFound)
		_, end := d.Bounds()
		require.Zero(d, end)
		require.NoError(d, g.Delete(ctx))
		require.NoError(d, d.Close(ctx))
		require.ErrorIs(d, g.Resume(ctx), rocketstore.ErrClosed)
		d.opts.ReadOnly = true
		d.open()
		require.ErrorIs(d, d.ConsumerGroup("g").Pause(ctx), mappedfile.ErrReadOnly)
		require.ErrorIs(d, d.ConsumerGroup("g").Delete(ctx), mappedfile.ErrReadOnly)
	})
}

func TestMisuseOfOffsetsAndResultsDoesNoHarm(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putWords("T", "a b c")
		d.SetConsumerOffset("T", "g", 0, rocketstore.FromEnd)
		d.SetConsumerOffset("T", "g", 0, -3)
		require.ErrorContains(d, d.SaveConsumerOffsets(), "the offset is -3")
		d.ForgetConsumerOffsets(func(topic, group string) bool { return d.Cursor(topic, group, 0).Offset() == 3 })
		require.Empty(d, d.ConsumerGroups("T"))

		get := func(at int64) rocketstore.GetResult {
			res, err := d.Get(d.Context(), rocketstore.GetRequest{Topic: "T", Offset: at})
			require.NoError(d, err)
			return res
		}
		a := get(0)
		again := a
		a.Release()
		b := get(1)
		defer b.Release()
		again.Release()
		c := get(2)
		defer c.Release()
		require.Equal(d, "b", string(b.Records[0].Body))
	})
}

func TestTransactionsWithOneUniqueKeyStayApart(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		var ends []rocketstore.TransactionEnd
		for _, body := range []string{"a", "b", "c"} {
			res := d.put(&message.Message{Topic: "T", Body: []byte(body), Properties: "UNIQ_KEY\x01same\x02TRAN_MSG\x01true\x02PGROUP\x01p\x02"})
			ends = append(ends, rocketstore.TransactionEnd{ProducerGroup: "p", PreparedOffset: res.PhysicalOffset, Number: res.QueueOffset, Commit: true})
		}
		for _, end := range ends {
			_, err := d.EndTransaction(d.Context(), end)
			require.NoError(d, err)
			d.restart()
		}
		require.Equal(d, []string{"a", "b", "c"}, d.arrived("T"))
	})
}
