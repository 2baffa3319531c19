package gapped_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/test/gapped"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func TestEveryReaderGetsEveryGoodMessage(t *testing.T) {
	longtest.SkipUnderRace(t)
	for _, c := range gapped.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			if !slices.Contains([]string{"repair skip", "recover skip", "import", "convert"}, c.Name) {
				longtest.Only(t)
			}
			t.Parallel()
			s := c.Make(t)
			checkModel(t, s)
			for f, err := range check.Run(t.Context(), s.Inspect(), check.Options{Max: -1}) {
				require.NoError(t, err)
				require.False(t, f.Severity != finding.Info && strings.HasPrefix(f.File, "consumequeue/"), "%v", f)
			}
			checkOurReaders(t, s)
			checkModel(t, s)
		})
	}
}

// checkModel checks what RocketMQ would serve. Only a message next to a gap may come again, and never a waiting one.
func checkModel(t *testing.T, s *gapped.Store) {
	t.Helper()
	m := s.Model()
	require.True(t, m.Dispatches())
	for _, topic := range s.Topics() {
		require.Equal(t, gapped.Bodies(s.Of(topic)), slices.Compact(m.Pull(topic, "")), topic)
	}
	odd := slices.DeleteFunc(s.Of("Many"), func(m gapped.Message) bool { return m.Offset%2 == 0 })
	require.Equal(t, gapped.Bodies(odd), m.Pull("Many", "odd"), "a tag filter sees no message twice")
	for _, topic := range []string{names.ScheduleTopic, names.HalfTopic, names.OpTopic} {
		var got []string
		for _, body := range m.Pull(topic, "") {
			if body != gapped.Garbage { // the broker drops it
				got = append(got, body)
			}
		}
		if topic == names.OpTopic { // a repeat changes nothing
			got = slices.Compact(got)
		}
		require.Equal(t, gapped.Bodies(s.Of(topic)), got, topic)
	}
}

// checkOurReaders opens the store and checks that each reader gets each message once.
func checkOurReaders(t *testing.T, s *gapped.Store) {
	o := gapped.Options()
	o.Recovery.OnDamage = recovery.Skip
	store, err := rocketstore.Open(s.Dir, o)
	require.NoError(t, err)
	for _, topic := range s.Topics() {
		messages := s.Of(topic)
		want := gapped.Bodies(messages)
		var listed, atCursor, tailed []string
		for r, err := range store.Messages(topic, 0, 0) {
			require.NoError(t, err)
			listed = append(listed, string(r.Body))
		}
		for r, err := range store.Cursor(topic, "new", 0).Messages() {
			require.NoError(t, err)
			atCursor = append(atCursor, string(r.Body))
		}
		for r, err := range store.Tail(t.Context(), topic, 0, rocketstore.FromOldest) {
			require.NoError(t, err)
			if tailed = append(tailed, string(r.Body)); len(tailed) == len(want) {
				break
			}
		}
		for _, got := range [][]string{listed, atCursor, tailed, getAll(t, store, topic)} {
			require.Equal(t, want, got, topic)
		}
		first, err := store.OffsetAt(t.Context(), topic, 0, 0)
		require.NoError(t, err)
		require.Equal(t, messages[0].Offset, first, topic)
	}
	require.NoError(t, store.Close(t.Context()))
}

// getAll does not stop at Max, because only a read at the end waits for dispatch.
func getAll(t *testing.T, store *rocketstore.Store, topic string) (bodies []string) {
	for at := int64(0); ; {
		res, err := store.Get(t.Context(), rocketstore.GetRequest{Topic: topic, Offset: at})
		require.NoError(t, err)
		for _, r := range res.Records {
			bodies = append(bodies, string(r.Body))
		}
		res.Release()
		if res.Next == at {
			return bodies
		}
		at = res.Next
	}
}

func TestWaitingMessagesNextToAGapAreDeliveredOnce(t *testing.T) {
	for name, s := range map[string]*gapped.Store{
		"repair":   gapped.Whole(t).Damage().Skip(),
		"recovery": gapped.Whole(t).Damage().Kill().Recover(recovery.Skip).Kill(),
		"import":   gapped.Whole(t).Damage().Import(),
	} {
		t.Run(name, func(t *testing.T) {
			if name != "recovery" {
				longtest.Only(t)
			}
			o := gapped.Options()
			o.HoldDelayed, o.Now = false, func() int64 { return time.Now().Add(time.Minute).UnixMilli() }
			store, err := rocketstore.Open(s.Dir, o)
			require.NoError(t, err)
			defer func() { require.NoError(t, store.Close(context.Background())) }()
			var open []int64
			for tx, err := range store.OpenTransactions(t.Context()) {
				require.NoError(t, err)
				open = append(open, tx.Number)
			}
			require.Equal(t, []int64{3, 5, 6}, open, "the rollback of 3 is lost")

			require.Eventually(t, func() bool { return (*assembly.Store)(store).DelayOffsets()[1] >= 7 }, time.Minute, time.Millisecond)
			require.NoError(t, store.Sync())
			require.Equal(t, gapped.Bodies(s.Of(names.ScheduleTopic)), getAll(t, store, gapped.Delayed))
		})
	}
}

// RocketMQ does not read our saved ends. A group would miss a new message that got an offset which it has read.
func TestQueueKeepsTheOffsetsThatAGroupHasRead(t *testing.T) {
	longtest.Only(t)
	for name, s := range map[string]*gapped.Store{
		"repair":   gapped.Whole(t).Damage().Skip(),
		"recovery": gapped.Whole(t).Damage().Kill().Recover(recovery.Skip),
		"rebuild":  gapped.Whole(t).Damage().Skip().Rebuild(),
		"convert":  gapped.Whole(t).Damage().Convert(),
	} {
		m := s.Model()
		require.EqualValues(t, gapped.Rounds, m.Next("EndRead"), name)
		require.EqualValues(t, gapped.Rounds-2, m.Next("End"), name)
		require.EqualValues(t, 8, m.Next(names.HalfTopic), "%s: op messages name half messages by their offsets", name)
	}
}

func TestGapsThatNeedNoRepeatHaveNone(t *testing.T) {
	s := gapped.Whole(t).Damage().Skip()
	require.Equal(t, gapped.Bodies(s.Of("Long")), s.Model().Pull("Long", ""), "the gap ends in another segment")
	s = gapped.Whole(t).Damage().Import()
	require.Equal(t, gapped.Bodies(s.Of("Start")), s.Model().Pull("Start", ""), "the log of this import begins with its second segment")
}

func TestPutAfterAGapAtTheEndIsServed(t *testing.T) {
	s := gapped.Whole(t).Damage().Skip()
	store, err := rocketstore.Open(s.Dir, gapped.Options())
	require.NoError(t, err)
	for _, topic := range []string{"End", "EndRead"} {
		r, err := store.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("new")})
		require.NoError(t, err)
		require.EqualValues(t, gapped.Rounds, r.QueueOffset)
		s.Messages = append(s.Messages, gapped.Message{Topic: topic, Offset: r.QueueOffset, Body: "new"})
	}
	require.NoError(t, store.Close(t.Context()))
	checkModel(t, s)
	checkOurReaders(t, s.Kill())
}
