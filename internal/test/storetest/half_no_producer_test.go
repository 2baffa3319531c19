package storetest

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Only a sent question counts as a check, so nothing is given up while no producer is connected, even across a restart.
// With CanAsk, rounds add no copies to the log.
func TestRoundsWithoutAProducerAreNotChecks(t *testing.T) {
	for _, canAsk := range []bool{true, false} {
		eachEngine(t, func(t *testing.T, line string) {
			synctest.Test(t, func(t *testing.T) {
				var here atomic.Bool
				fsys, n := memfs.New(), newNotebook()
				n.answer = func(context.Context, rocketstore.CheckRequest) error {
					if !here.Load() {
						return rocketstore.ErrNoProducer
					}
					return nil
				}
				c := rocketstore.Checks{Checker: n, Max: 3, Every: time.Minute, MinAge: time.Second}
				if canAsk {
					c.CanAsk = func(group string) bool { return group == "G" && here.Load() }
				}
				s := checked(t, fsys, line, c)
				prepare(t, s, 2)
				_, before := s.Bounds()
				for range 3 {
					pass(10 * time.Minute)
					require.Len(t, openSet(t, s), 2)
					require.Positive(t, stats(t, s).NoAnswer)
					require.Zero(t, stats(t, s).GaveUp)
					require.NoError(t, s.Close(t.Context()))
					s = checked(t, fsys, "", c)
				}
				_, end := s.Bounds()
				if canAsk {
					require.Equal(t, before, end)
				}
				n.take()
				here.Store(true)
				pass(time.Minute)
				list := n.take()
				require.Len(t, numbersOf(list), 2)
				if line != "3.1" {
					require.Equal(t, "1", string(message.Lookup(list[0].record.Properties, message.PropertyTransactionCheckTimes)))
				}
				pass(10 * time.Minute)
				require.Len(t, numbersOf(n.take()), 4, "two more for each")
				require.NoError(t, s.Close(t.Context()))
			})
		})
	}
}

// Transactions without a producer do not use up a round's questions, and survive the deletion of the oldest segment.
func TestTransactionsOfAnAbsentGroupHoldUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNotebook()
		s := checked(t, memfs.New(), "4.9", rocketstore.Checks{Checker: n, InFlight: 2, CanAsk: func(group string) bool { return group == "Here" }})
		prepare(t, s, 5)
		m := transactional(t, "of another group")
		m.Properties = message.Properties(strings.ReplaceAll(string(m.Properties), "PGROUP\x01G\x02", "PGROUP\x01Here\x02"))
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
		pass(time.Minute)
		list := n.take()
		require.Len(t, list, 1)
		require.Equal(t, "of another group", list[0].body)
		require.EqualValues(t, 5, stats(t, s).NoAnswer)

		putSome(t, s, 0, 200) // several files
		pass(time.Minute)
		_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Len(t, openSet(t, s), 6)
		for _, tx := range openSet(t, s) {
			_, err := (*assembly.Store)(s).MessageAt(tx.PhysicalOffset)
			require.NoError(t, err)
		}
		require.NoError(t, s.Close(t.Context()))
	})
}

// A half message with no room for the check count in its properties is checked as usual and blocks no others.
func TestAHalfMessageThatCannotBeCopiedHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNotebook()
		o := &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true, Checks: rocketstore.Checks{Checker: n, Max: 3}}
		s := open(t, "", o)
		full := transactional(t, "full")
		room := 32767 - len(full.Properties) - len("REAL_TOPIC\x01T\x02REAL_QID\x013\x02x\x01\x02")
		full.Properties += message.Properties("x\x01" + strings.Repeat("y", room-40) + "\x02")
		_, err := s.Put(t.Context(), full)
		require.NoError(t, err)
		prepare(t, s, 1)
		for range 3 {
			pass(time.Minute)
			bodies := map[string]bool{}
			for _, q := range n.take() {
				bodies[q.body] = true
			}
			require.Equal(t, map[string]bool{"full": true, "tx 0 of 1": true}, bodies)
		}
		pass(time.Minute)
		require.Empty(t, openSet(t, s))
		require.Len(t, bodies(t, s, names.GiveUpTopic, 0), 2)
		require.NoError(t, s.Close(t.Context()))
	})
}
