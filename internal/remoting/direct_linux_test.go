package remoting_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Small socket buffers make most writes partial, while other responses arrive in the outbox.
func TestResponsesFromPartsArriveWhole(t *testing.T) {
	for _, buffer := range []int{0, 65_535} {
		var direct atomic.Int64
		c, addr := overTCP(t, &remoting.ServerOptions{SocketBuffer: buffer, Handler: func(_ context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
			resp := req.Reply(remoting.Success)
			parts := slices.Collect(slices.Chunk(req.Body, 100)) // neighbours in memory
			for i := 0; i < len(parts); i += 3 {
				parts[i] = bytes.Clone(parts[i])
			}
			if req.Code == 1 && c.RespondFrom(req, resp, append(parts, nil)) {
				direct.Add(1)
				for _, part := range parts {
					clear(part) // it is free again
				}
				c.Recycle(req)
				return nil
			}
			resp.Body = req.Body
			return resp
		}})
		var callers sync.WaitGroup
		for i := range 4 {
			callers.Go(func() {
				random := rand.NewChaCha8([32]byte{byte(i)})
				for _, size := range []int{0, 1, 400_000, 5000, 300_000, 70_000, 9} {
					req := remoting.NewRequest(int32(1 + i/3))
					req.Body = make([]byte, size)
					_, _ = random.Read(req.Body) // it cannot fail
					if resp, err := c.Call(within(t, time.Minute), addr, req); err != nil || !bytes.Equal(req.Body, resp.Body) {
						t.Errorf("a body of %d bytes has changed, or: %v", size, err)
					}
				}
			})
		}
		callers.Wait()
		require.Positive(t, direct.Load())
	}
}
