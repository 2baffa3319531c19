package broker_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/network"
)

// signedSend stores a message of the given size as the administrator of accessRules.
func (p *peer) signedSend(size int) {
	req := outgoing{topic: "T", body: strings.Repeat("x", size)}.request(remoting.SendMessageV2)
	remoting.Sign(req, &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"})
	resp := p.send(req)
	require.Equal(p.w.t, remoting.Success, resp.Code, resp.Remark)
}

// intrude connects and writes until the broker stops reading. It never reads, and returns how much it has written.
func (w *world) intrude(b []byte) int {
	c, err := w.pipe.Dial(w.t.Context(), "broker")
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = c.Close() })
	require.NoError(w.t, c.SetWriteDeadline(time.Now().Add(2*time.Second)))
	n, _ := c.Write(b)
	synctest.Wait()
	return n
}

func TestUnfinishedFramesOfStrangersShareABoundAndStarveNobody(t *testing.T) {
	o, _ := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		early, half := w.peer(), make([]byte, remoting.MaxFrame/2+5)
		early.signedSend(1)
		binary.BigEndian.PutUint32(half, remoting.MaxFrame)
		for range 6 {
			w.intrude(half)
		}
		require.Equal(t, 1+budget.StrangerBytes/remoting.MaxFrame, w.broker.Stats().Connections)
		early.signedSend(1 << 20)
		w.peer().signedSend(1 << 20)
		require.EqualValues(t, 1, early.c.Connects())
	})
}

func TestStrangersWhoNeverReadAreNotReadAndYieldTheirConnections(t *testing.T) {
	o, _ := guarded(t)
	o.MaxConns = 3
	inWorld(t, o, func(t *testing.T, w *world) {
		early := w.peer()
		early.signedSend(1)
		req := pulling{topic: "T"}.request()
		req.Body = make([]byte, 60_000)
		frame, err := remoting.AppendFrame(nil, req)
		require.NoError(t, err)
		for range 4 {
			require.Less(t, w.intrude(bytes.Repeat(frame, 4)), 2*len(frame))
		}
		w.peer().signedSend(1)
		early.signedSend(1)
		require.EqualValues(t, 1, early.c.Connects())
	})
}

func TestNoAnswerOrLogLineRepeatsALongField(t *testing.T) {
	var log strings.Builder
	o, long := small("5.3"), strings.Repeat("x", 1100)
	o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		for code := range int32(400) {
			req := pulling{topic: long, group: long}.request()
			req.Code = code
			for _, name := range []string{"group", "groupName", "producerGroup", "clientId", "clientID", "key", "AccessKey"} {
				req.Fields.Set(name, long)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if resp, err := p.c.Call(ctx, "broker", req); err == nil { // some codes get no answer
				require.NotContains(t, resp.Remark, long, code)
			}
			cancel()
		}
	})
	require.NotContains(t, log.String(), long)
}

func TestManyClientsMayBeginWithALargeSlowRequest(t *testing.T) {
	withRules, _ := guarded(t)
	req := remoting.NewRequest(remoting.GetMaxOffset, queueFields("T", 0)...)
	req.Body = make([]byte, 8<<20)
	remoting.Sign(req, &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"})
	frame, err := remoting.AppendFrame(nil, req)
	require.NoError(t, err)
	for pause, o := range map[time.Duration]broker.Options{800 * time.Millisecond: withRules, 5 * time.Second: small("4.9")} {
		inWorld(t, o, func(t *testing.T, w *world) {
			errs := make(chan error, 18)
			for range cap(errs) {
				c, err := w.pipe.Dial(t.Context(), "broker")
				require.NoError(t, err)
				go func() {
					_, most := c.Write(frame[:6<<20])
					time.Sleep(pause)
					_, rest := c.Write(frame[6<<20:])
					_, answer := remoting.NewFrameReader(c, 0).Next()
					errs <- errors.Join(most, rest, answer, c.Close())
				}()
			}
			for range cap(errs) {
				require.NoError(t, <-errs)
			}
		})
	}
}
