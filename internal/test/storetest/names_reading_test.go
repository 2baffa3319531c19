package storetest

import (
	"bytes"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

// firstError returns the error of the first value, or nil if there is none.
func firstError(records iter.Seq2[commitlog.Record, error]) error {
	for _, err := range records {
		return err
	}
	return nil
}

// readEachWay returns the errors of the calls that read a queue without waiting.
func readEachWay(t *testing.T, s *rocketstore.Store, topic string, id int32) map[string]error {
	t.Helper()
	ctx, cursor := t.Context(), s.Cursor(topic, "g", id)
	errs := map[string]error{"Messages": firstError(s.Messages(topic, id, 0)), "Cursor.Messages": firstError(cursor.Messages())}
	res, err := s.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id})
	res.Release()
	errs["Get"] = err
	_, errs["Message"] = s.Message(ctx, topic, id, 0)
	_, errs["OffsetAt"] = s.OffsetAt(ctx, topic, id, 0)
	_, errs["Cursor.Lag"] = cursor.Lag(ctx)
	if id >= 0 {
		errs["Query"] = firstError(s.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: "k"}))
	}
	return errs
}

func TestALoopRefusesAnInvalidGroupBeforeItsFirstRecord(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putWords("T", "a")
		cursor := d.Cursor("T", "billing.v2", 0)
		errs := []error{firstError(cursor.Messages()), firstError(cursor.Tail(d.Context()))}
		for _, err := range d.PollCursors(d.Context(), cursor) {
			errs = append(errs, err)
			break
		}
		require.Len(d, errs, 3)
		for _, err := range errs {
			require.ErrorContains(d, err, `invalid group "billing.v2"`)
		}
	})
}

func TestEveryReaderRefusesANameThatNoMessageCanHave(t *testing.T) {
	s := open(t, golden.TempDir(t), small())
	_, err := s.Put(t.Context(), msg(message.EscapeName("orders.created"), 0, "body", "tag", "k"))
	require.NoError(t, err)
	for topic, id := range map[string]int32{"orders.created": 0, "a/b": 0, "": 0, "%LMQ%a,b": 0, strings.Repeat("t", 256): 0, "T": -1} {
		want := firstError(s.Tail(t.Context(), topic, id, 0))
		require.ErrorIs(t, want, consumequeue.ErrName)
		errs := readEachWay(t, s, topic, id)
		_, _, errs["Last"] = s.Last(t.Context(), topic, id, "k")
		_, errs["Poll"] = s.Poll(t.Context(), []rocketstore.GetRequest{{Topic: topic, QueueID: id}})
		errs["Cursor.Tail"] = firstError(s.Cursor(topic, "g", id).Tail(t.Context()))
		for way, err := range errs {
			require.ErrorIs(t, err, consumequeue.ErrName, "%s of %q", way, topic)
			require.ErrorContains(t, err, want.Error(), way)
		}
		require.Equal(t, want, errs["Messages"])
		require.ErrorIs(t, errs["Message"], rocketstore.ErrNotFound)
		require.ErrorIs(t, errs["OffsetAt"], rocketstore.ErrNotFound)
	}
}

func TestOtherCallsOnATopicExplainEscaping(t *testing.T) {
	s, ctx, topic := open(t, golden.TempDir(t), small()), t.Context(), "orders.created"
	g := s.ConsumerGroup("g")
	errs := map[string]error{
		"Reset": g.Reset(ctx, topic, time.Time{}), "Trim": s.Trim(ctx, topic, 0, 0), "DeleteTopic": s.DeleteTopic(ctx, topic),
		"SetCompacted": s.SetCompacted(topic), "Compact": s.Compact(ctx, topic),
	}
	_, errs["Status"] = g.Status(ctx, topic)
	_, errs["Redrive"] = g.Redrive(ctx, topic)
	for way, err := range errs {
		require.ErrorContains(t, err, "message.EscapeName", way)
	}
}

// RocketMQ has stored topics that a put refuses.
func TestAStoredTopicKeepsItsInvalidName(t *testing.T) {
	source, s := open(t, golden.TempDir(t), small()), open(t, golden.TempDir(t), forCopying(small()))
	put, err := source.Put(t.Context(), msg("odd_topic", 0, "body", "tag", "k"))
	require.NoError(t, err)
	require.NoError(t, source.ReadRaw(0, put.Size, func(b []byte) error {
		b = bytes.Replace(b, []byte("odd_topic"), []byte("odd.topic"), 1)
		commitlog.Reseal(b, commitlog.Sealed)
		return (*assembly.Store)(s).AppendRaw(t.Context(), 0, b)
	}))
	for way, err := range readEachWay(t, s, "odd.topic", 0) {
		require.NoError(t, err, way)
	}
	for way, err := range readEachWay(t, s, "odd.topic", 1) { // this queue is only empty
		require.NotErrorIs(t, err, consumequeue.ErrName, way)
	}
}
