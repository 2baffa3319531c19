package storetest

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestPutRefusesATimeOfDeliveryThatItWouldNotKeep(t *testing.T) {
	const now = 1_800_000_000_000
	past, ahead := strconv.Itoa(now-1), strconv.Itoa(now+1)
	for _, tt := range []struct {
		properties []string
		refused    string
	}{
		{[]string{"TIMER_DELAY_MS", "1"}, "TIMER_DELAY_MS"},
		{[]string{"TIMER_DELAY_SEC", "60"}, "TIMER_DELAY_SEC"},
		{[]string{"TIMER_DELIVER_MS", ahead}, "TIMER_DELIVER_MS"},
		{[]string{"TIMER_DELIVER_MS", ahead, "TIMER_OUT_MS", past}, "TIMER_DELIVER_MS"},
		{[]string{"TIMER_DELAY_SEC", "60", "TIMER_OUT_MS", ahead}, "TIMER_DELAY_SEC"},
		{[]string{"TIMER_DELAY_SEC", "60", "DELAY", "0"}, "TIMER_DELAY_SEC"},
		{[]string{"TIMER_DELIVER_MS", "tomorrow"}, "not a number"},
		{[]string{"TIMER_DELAY_SEC", "9223372036854775807"}, "ten years"},
		{[]string{"TIMER_DELIVER_MS", ahead + "000"}, "ten years"},
		{[]string{"DELAY", "5s"}, "not a delay level"},
		{[]string{"TIMER_DELIVER_MS", past}, ""},
		{[]string{"TIMER_DELAY_MS", "0"}, ""},
		{[]string{"TIMER_DELAY_SEC", "60", "TIMER_OUT_MS", past}, ""}, // delivered by RocketMQ
		{[]string{"MY_TIMER_DELAY_MS", "1", "DELAY", "0"}, ""},
	} {
		o := small()
		o.FS, o.Now = memfs.New(), func() int64 { return now }
		s := open(t, "", o)
		m := with(&message.Message{Topic: "T"}, tt.properties...)
		_, put := s.Put(t.Context(), m)
		_, loose := s.PutLoose(t.Context(), m)
		_, batch := s.PutBatch(t.Context(), []*message.Message{{Topic: "T"}, m})
		_, prepared := s.Put(t.Context(), transactional(t, "body", tt.properties...))
		errs := []error{put, loose, batch, prepared}
		if strings.HasPrefix(tt.refused, "TIMER_") { // a single message may wait
			require.EqualValues(t, 2, s.Stats().Timers, tt.properties)
			errs = errs[2:]
		}
		for _, err := range errs {
			if tt.refused == "" {
				require.NoError(t, err, tt.properties)
				continue
			}
			require.ErrorIs(t, err, rocketstore.ErrMessageIllegal, tt.properties)
			require.ErrorContains(t, err, tt.refused)
			require.Empty(t, bodies(t, s, "T", 0))
		}
		_, err := putAgain(t.Context(), s, m)
		require.NoError(t, err)
	}
}

func TestBatchRefusesADelayedMessage(t *testing.T) {
	s := inMemory(t, memfs.New(), "4.9")
	_, err := s.PutBatch(t.Context(), []*message.Message{msg("T", 3, "now", "tag", "key"), delayed(t, "later", "18")})
	require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
	require.ErrorContains(t, err, "message 1 of the batch")
	require.Empty(t, bodies(t, s, "T", 3))
}

// The topic in which a message waits may be shorter than its own.
func TestWhatIsAcceptedForLaterArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small()
		o.FS = memfs.New()
		s := open(t, "", o)
		for _, topic := range []string{strings.Repeat("t", 127), strings.Repeat("t", 128)} {
			accepted := 0
			for size := 7600; size < 8100; size += 20 {
				later, prepared := delayed(t, strings.Repeat("x", size), "1"), transactional(t, "")
				later.Topic, prepared.Topic, prepared.Body = topic, topic, later.Body
				if _, err := s.Put(t.Context(), later); err == nil {
					accepted++
				}
				if res, err := s.Put(t.Context(), prepared); err == nil {
					accepted++
					commit(t, s, res)
				}
			}
			pass(3 * time.Second)
			require.Len(t, bodies(t, s, topic, 3), accepted)
			require.Equal(t, len(topic) == 127, accepted > 0)
		}
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestPreparedMessageWhosePropertiesJustFitIsChecked(t *testing.T) {
	eachEngine(t, func(t *testing.T, line string) {
		synctest.Test(t, func(t *testing.T) {
			n := newNotebook()
			s := open(t, "", &rocketstore.Options{
				FS: memfs.New(), Dialect: line, SegmentSize: 1 << 20, QueueSegmentSize: 400, StateSegmentSize: 240, RedoSegmentSize: 200, NoIndex: true,
				Checks: rocketstore.Checks{Checker: n, Every: time.Minute, MinAge: time.Second},
			})
			for size := math.MaxInt16; ; size-- {
				if _, err := s.Put(t.Context(), transactional(t, "body", "long", strings.Repeat("v", size))); err == nil {
					break
				}
			}
			pass(time.Minute)
			list := n.take()
			require.Len(t, list, 1)
			_, err := commitlog.Decode(list[0].bytes)
			require.NoError(t, err, "a producer can read the question")
			commit(t, s, rocketstore.PutResult{PhysicalOffset: list[0].physical, QueueOffset: list[0].number})
			require.Equal(t, []string{"body"}, bodies(t, s, "T", 3))
			require.NoError(t, s.Close(t.Context()))
		})
	})
}
