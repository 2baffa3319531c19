package consumer_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// returns lets a broker that is down come back at an address.
func (f *fake) returns(addr string) {
	f.addr = addr
	f.w.net.Serve(addr, f.handle)
	f.names.Set("T", int32(len(f.queues)), "fake", addr)
}

func TestAConsumerFollowsABrokerThatReturnsWithANewAddress(t *testing.T) {
	inFake(t, 2, func(t *testing.T, w *world, b *fake) {
		s := &seen{}
		w.consume(w.options("one", s, "T"))
		settle(time.Minute)
		w.net.Kill(b.addr)
		b.returns("10.9.9.8:10911")
		b.put(0, "m")
		settle(4 * time.Second) // a pull that failed is followed by the next after 3 s
		require.Equal(t, []string{"m"}, s.bodies())

		// Now name servers forget the broker until it is back.
		w.net.Kill(b.addr)
		b.names.Set("T", 1, "other", "10.9.9.1:10911")
		settle(25 * time.Second)
		b.returns("10.9.9.7:10911")
		b.put(1, "n")
		settle(4 * time.Second)
		require.Equal(t, []string{"m", "n"}, s.bodies())
	})
}
