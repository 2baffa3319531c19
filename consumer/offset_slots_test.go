package consumer_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// neighbour starts a broadcast consumer with the same options as its neighbours on the machine.
func (w *world) neighbour(dir string, s *seen) *consumer.Consumer {
	w.t.Helper()
	o := w.options("", s, "T")
	o.Broadcast, o.OffsetDir, o.From = true, dir, consumer.FromLast
	return w.consume(o)
}

func TestTwoBroadcastConsumersOfOneMachineEachFindTheirPlaceAgain(t *testing.T) {
	for _, order := range []string{"one after the other", "both, in the same order", "both, in the other order"} {
		t.Run(order, func(t *testing.T) {
			dir := t.TempDir()
			inFake(t, 1, func(t *testing.T, w *world, b *fake) {
				one, two := &seen{}, &seen{}
				first, second := w.neighbour(dir, one), w.neighbour(dir, two)
				b.put(0, "m0")
				settle(10 * time.Second)
				require.Equal(t, []string{"m0"}, one.bodies())
				require.Equal(t, []string{"m0"}, two.bodies())
				require.NoError(t, second.Close(context.Background()))
				two.forget()
				b.put(0, "m1")
				settle(10 * time.Second)
				if order != "one after the other" {
					require.NoError(t, first.Close(context.Background()))
				}
				if order == "both, in the same order" {
					w.neighbour(dir, one)
				}
				w.neighbour(dir, two)
				if order == "both, in the other order" {
					w.neighbour(dir, one)
				}
				b.put(0, "m2")
				settle(10 * time.Second)
				require.ElementsMatch(t, []string{"m1", "m2"}, two.bodies(), "it has not had m1")
				require.Subset(t, one.bodies(), []string{"m0", "m1", "m2"})
			})
		})
	}
}

// Earlier versions and Java share one file between all consumers.
func TestAFileThatSeveralSharedIsWhereEachBegins(t *testing.T) {
	dir := t.TempDir()
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		for i := range 4 {
			b.put(0, "m"+strconv.Itoa(i))
		}
		probe := w.neighbour(t.TempDir(), &seen{})
		folder := filepath.Join(dir, probe.ClientID(), "CG")
		require.NoError(t, probe.Close(context.Background()))
		require.NoError(t, os.MkdirAll(folder, 0o750))
		offsets := route.AppendOffsets(nil, map[consumer.Queue]int64{{Topic: "T", BrokerName: "fake"}: 2})
		require.NoError(t, os.WriteFile(filepath.Join(folder, "offsets.json"), offsets, 0o600))
		for range 3 {
			s := &seen{}
			w.neighbour(dir, s)
			settle(10 * time.Second) // the first one stores what it has consumed
			require.ElementsMatch(t, []string{"m2", "m3"}, s.bodies())
		}
	})
}

// The offsets of a consumer that stopped long ago must not rewind the other consumers at every start.
func TestAPlaceThatWasLeftLongAgoDoesNotCount(t *testing.T) {
	longtest.Only(t)
	dir := t.TempDir()
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		one := &seen{}
		first, second := w.neighbour(dir, one), w.neighbour(dir, &seen{})
		b.put(0, "m0")
		settle(10 * time.Second)
		require.NoError(t, second.Close(context.Background()))
		b.put(0, "m1")
		time.Sleep(25 * time.Hour)
		require.NoError(t, first.Close(context.Background()))
		one.forget()
		w.neighbour(dir, one)
		settle(10 * time.Second)
		require.Empty(t, one.bodies())
	})
}
