package replicated

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyAPeerThatRefusesTheCredentialsIsLeftAloneForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, calls := newRefusals(), map[string]int{}
		round := func() {
			for addr, want := range map[string]error{"refuses": ErrCredentials, "down": net.ErrClosed, "well": nil} {
				_, err := r.dial(addr, func() (net.Conn, error) { calls[addr]++; return nil, want })
				require.ErrorIs(t, err, want)
			}
		}
		round()
		round()
		require.Equal(t, map[string]int{"refuses": 1, "down": 2, "well": 2}, calls)
		time.Sleep(refusalLasts)
		round()
		require.Equal(t, 2, calls["refuses"])
	})
}
