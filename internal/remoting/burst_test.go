package remoting_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// numbered returns requests with the given codes. Each has its index as opaque and as body.
func numbered(t *testing.T, codes ...int32) (frames []byte) {
	t.Helper()
	for i, code := range codes {
		var err error
		frames, err = remoting.AppendFrame(frames, &remoting.Command{Code: code, Opaque: int32(i), Body: []byte(strconv.Itoa(i))})
		require.NoError(t, err)
	}
	return frames
}

// bursting returns the options of a server whose requests of code 1 join bursts. A burst calls before, and echoes the bodies.
func bursting(place remoting.Place, before func(requests []*remoting.Command)) *remoting.ServerOptions {
	return &remoting.ServerOptions{Handler: echo, Place: func(*remoting.Command) remoting.Place { return place }, Bursts: remoting.Bursts{
		Joins: func(_, req *remoting.Command) bool { return req.Code == 1 },
		Handle: func(ctx context.Context, c *remoting.Conn, requests, answers []*remoting.Command) {
			before(requests)
			for i, req := range requests {
				answers[i] = echo(ctx, c, req)
			}
		},
	}}
}

func TestConsecutiveRequestsOfOneReadAreHandledTogether(t *testing.T) {
	for _, place := range []remoting.Place{remoting.Quick, remoting.Apart} {
		bubble(t, func(t *testing.T) {
			var mu sync.Mutex
			var bursts []string
			s, p := serve(t, bursting(place, func(requests []*remoting.Command) {
				if requests[0].Opaque == 0 {
					time.Sleep(time.Second) // the reading goes on, and must not overwrite the bodies
				}
				mu.Lock()
				defer mu.Unlock()
				bursts = append(bursts, fmt.Sprint(requests[0].Opaque, "-", requests[len(requests)-1].Opaque))
			}))
			nc, err := p.Dial(t.Context(), "a")
			require.NoError(t, err)
			defer nc.Close()
			frames := numbered(t, 1, 1, 1, 2, 1, 2, 1, 1, 1)
			_, err = nc.Write(frames[:len(frames)-3]) // a burst does not wait for the rest of a frame
			require.NoError(t, err)
			answers := remoting.NewFrameReader(nc, 0)
			for i := range 9 {
				if i == 8 {
					_, err = nc.Write(frames[len(frames)-3:])
					require.NoError(t, err)
				}
				resp, err := answers.Next()
				require.NoError(t, err)
				require.Equal(t, strconv.Itoa(int(resp.Opaque)), string(resp.Body))
			}
			synctest.Wait()
			require.Equal(t, []string{"6-7", "0-2"}, bursts)
			require.EqualValues(t, 9, s.Stats().Requests)
			require.Zero(t, s.Stats().InFlight)
		})
	}
}

func TestEachRequestOfAFailedBurstIsAnswered(t *testing.T) {
	for most, want := range map[int]int32{2: remoting.SystemBusy, 3: remoting.SystemError} {
		bubble(t, func(t *testing.T) {
			o := bursting(remoting.Apart, func([]*remoting.Command) { panic("in a burst") })
			o.MaxInFlight = most
			_, p := serve(t, o)
			nc, err := p.Dial(t.Context(), "a")
			require.NoError(t, err)
			defer nc.Close()
			_, err = nc.Write(append(numbered(t, 1, 1, 1), 0, 0))
			require.NoError(t, err)
			answers := remoting.NewFrameReader(nc, 0)
			for i := range int32(3) {
				resp, err := answers.Next()
				require.NoError(t, err)
				require.Equal(t, []int32{i, want}, []int32{resp.Opaque, resp.Code})
			}
		})
	}
}
