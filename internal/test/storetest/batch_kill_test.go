package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// mover is the task of a victim that copies the topic In to two others, in batches.
type mover struct {
	SegmentSize int64 // 0 for the default
	UpTo        int64 // it stops at this offset, so that a late kill still leaves work
}

var moveTargets = []string{"Left", "Right"}

// moveMessages continues at the group's offset. It calls done with the new offset after each commit.
func moveMessages(s *rocketstore.Store, upTo int64, done func(int64) error) error {
	at, _ := s.ConsumerOffset("In", "mover", 0)
	for at < upTo {
		b, end := s.NewBatch(), min(upTo, at+1+rand.Int64N(400))
		for r, err := range s.Messages("In", 0, at) {
			if err != nil {
				return err
			}
			for _, topic := range moveTargets {
				b.Put(&message.Message{Topic: topic, Body: r.Body})
			}
			at++
			if at == end {
				break
			}
		}
		if at < end {
			return errors.New("the source has lost messages")
		}
		b.SetOffset("In", "mover", 0, at)
		if _, err := b.Commit(context.Background()); err != nil {
			return err
		}
		if err := done(at); err != nil {
			return err
		}
	}
	return nil
}

// run moves messages, and then waits for the kill. Some checkpoints save the offsets meanwhile.
func (m *mover) run(s *rocketstore.Store, l *ledger) error {
	err := moveMessages(s, m.UpTo, func(at int64) error {
		if at%8 == 0 {
			go func() { _ = s.Checkpoint(context.Background()) }() // the kill may come first anyway
		}
		return l.record(entry{What: "moved", Offset: at})
	})
	for ; err == nil; time.Sleep(time.Millisecond) {
		err = l.record(entry{What: "idle"})
	}
	return err
}

func TestKilledMoverDeliversEachMessageExactlyOnce(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const total, kills = 100_000, 15
	for name, v := range map[string]*victim{
		"default options": {Move: &mover{}},
		"SyncGroup, and batches longer than a segment": {Sync: rocketstore.SyncGroup, Move: &mover{SegmentSize: 1 << 16}},
	} {
		t.Run(name, func(t *testing.T) {
			v.Dir = golden.TempDir(t)
			s := open(t, v.Dir, &rocketstore.Options{SegmentSize: v.Move.SegmentSize})
			for i := range total {
				_, err := s.Put(t.Context(), &message.Message{Topic: "In", Body: []byte(strconv.Itoa(i))})
				require.NoError(t, err)
			}
			require.NoError(t, s.Close(t.Context()))

			acknowledged, busy := int64(0), 0
			for round := range int64(kills) {
				v.Move.UpTo, v.patience = total*(round+1)/(kills+1), rand.N(time.Millisecond)
				lines := 2 + rand.IntN(60)
				if round%5 == 3 {
					lines = 1 // during recovery
				}
				for _, e := range v.kill(t, lines) {
					if e.What == "moved" {
						require.Greater(t, e.Offset, acknowledged, "an acknowledged batch is lost")
						acknowledged = e.Offset
					}
				}
				if lines > 1 && acknowledged < v.Move.UpTo {
					busy++
				}
			}
			t.Logf("%d of %d kills hit a mover at work; they moved %d messages", busy, kills, acknowledged)
			require.Positive(t, busy)

			s = open(t, v.Dir, v.options())
			require.NoError(t, moveMessages(s, total, func(int64) error { return nil }))
			for _, topic := range moveTargets {
				got := bodies(t, s, topic, 0)
				for i, body := range got {
					require.Equal(t, strconv.Itoa(i), body, topic)
				}
				require.Len(t, got, total, topic)
			}
		})
	}
}
