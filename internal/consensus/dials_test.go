package consensus

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyAPeerThatRefusesTheCredentialsIsLeftAloneForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, calls := newDials(), map[string]int{}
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

func TestUnfinishedDialsHoldUpOnlyFurtherOnesToTheSamePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, answer := newDials(), make(chan error)
		dialAtOnce := func(addr string) error {
			_, err := d.dial(addr, func() (net.Conn, error) { return nil, nil })
			return err
		}
		for _, outcome := range []error{nil, net.ErrClosed} {
			for range maxIdleConns {
				require.NoError(t, dialAtOnce("slow"))
				go func() { _, _ = d.dial("slow", func() (net.Conn, error) { return nil, <-answer }) }()
				synctest.Wait()
			}
			require.ErrorIs(t, dialAtOnce("slow"), errStillDialing)
			require.NoError(t, dialAtOnce("other"))
			for range maxIdleConns {
				answer <- outcome
			}
			synctest.Wait()
		}
		require.NoError(t, dialAtOnce("slow"))
	})
}
