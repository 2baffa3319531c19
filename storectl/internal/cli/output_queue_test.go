package cli

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// reader takes nothing until awake is closed.
type reader struct {
	awake chan struct{}
	err   error
	got   bytes.Buffer
}

func (r *reader) Write(b []byte) (int, error) {
	<-r.awake
	if r.err != nil {
		return 0, r.err
	}
	return r.got.Write(b)
}

func newQueue() (*outputQueue, *reader) {
	r := &reader{awake: make(chan struct{})}
	q := &outputQueue{To: r}
	q.Resumed = func(n int64) { fmt.Fprintln(q, "lost", n) }
	return q, r
}

func TestAStalledReaderLosesWholeLinesAndLearnsHowMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := newQueue()
		line := strings.Repeat("x", 1023) + "\n"
		for range 2000 {
			fmt.Fprint(q, line)
			q.Drain()
		}
		close(r.awake)
		q.Drain()
		require.EqualValues(t, 975, q.Dropped())
		require.Equal(t, strings.Repeat(line, 1025)+"lost 975\n", r.got.String())
	})
}

func TestANewReaderGetsTheLaterLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := newQueue()
		close(r.awake)
		for i, err := range []error{nil, io.ErrClosedPipe, io.ErrClosedPipe, nil, nil} {
			r.err = err
			fmt.Fprintln(q, i)
			q.Drain()
		}
		require.Equal(t, "0\n3\nlost 2\n4\n", r.got.String())
	})
}

func TestAWriteIsGivenUpOnlyAfterTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, stop := &reader{awake: make(chan struct{})}, make(chan struct{})
		defer close(r.awake)
		w := interruptibleWriter(r, stop)
		defer w.Close()
		writeTaking := func(d time.Duration) error {
			defer time.AfterFunc(d, func() { r.awake <- struct{}{} }).Stop()
			_, err := fmt.Fprintln(w, d)
			return err
		}
		require.NoError(t, writeTaking(time.Hour))
		close(stop)
		require.NoError(t, writeTaking(time.Second))
		require.ErrorIs(t, writeTaking(time.Hour), ErrStalled)
		require.ErrorIs(t, writeTaking(time.Second), ErrStalled)
		require.Equal(t, "1h0m0s\n1s\n", r.got.String())
	})
}
