package producer_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/trace"
)

func TestNumberOfAsyncTries(t *testing.T) {
	for _, c := range []struct {
		options producer.Options
		tries   int
	}{
		{producer.Options{}, 3},
		{producer.Options{Retries: 5}, 3},
		{producer.Options{AsyncRetries: 4}, 5},
		{producer.Options{AsyncRetries: -1}, 1},
		{producer.Options{Dialect: dialect.V53()}, 3},
		{producer.Options{Dialect: dialect.V31()}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, a := tracedWorld(t)
			a.answers(func(req *remoting.Command) *remoting.Command {
				if !isSend(req.Code) {
					return nil
				}
				a.conn().Close()
				return noAnswer
			})
			done := make(chan outcome, 1)
			require.NoError(t, w.start(c.options).Async(t.Context(), msg("T", "x"), into(done)))
			require.Error(t, (<-done).err)
			require.Len(t, a.got(), c.tries, "%+v", c.options)
		})
	}
}

func TestOneCallbackRunsForEachProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := tracedWorld(t)
		p := w.start(producer.Options{})
		block := make(chan struct{})
		defer close(block)
		var running atomic.Int32
		for range runtime.NumCPU() + 3 {
			require.NoError(t, p.Async(t.Context(), msg("T", "x"), func(producer.Result, error) {
				running.Add(1)
				<-block
			}))
		}
		synctest.Wait()
		require.EqualValues(t, runtime.NumCPU(), running.Load())
	})
}

func TestATraceMessageIsGivenUpAfterFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		a.answers(func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) {
				return noAnswer
			}
			return nil
		})
		d := w.dispatcher("")
		require.NoError(t, d.Start(t.Context()))
		require.True(t, d.Append(traceOf("T", "x")))
		time.Sleep(linger + 4990*time.Millisecond)
		require.Zero(t, d.Discarded())
		time.Sleep(20 * time.Millisecond)
		require.EqualValues(t, 1, d.Discarded())
	})
}

func TestSizeLimitsOfATraceMessage(t *testing.T) {
	for _, c := range []struct {
		records             []int
		messages, discarded int
	}{
		{[]int{118_000}, 1, 0},
		{[]int{118_001}, 0, 1},
		{[]int{59_000, 59_000}, 1, 0},
		{[]int{59_000, 59_001}, 2, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, a := tracedWorld(t)
			d := w.dispatcher("")
			require.NoError(t, d.Start(t.Context()))
			for _, size := range c.records {
				record := traceOf("T", "x")
				record.Group = "g"
				record.Group += strings.Repeat("g", size-len(record.AppendTo(nil)))
				require.True(t, d.Append(record))
			}
			time.Sleep(linger + time.Millisecond)
			require.Len(t, a.got(), c.messages, "%+v", c)
			require.EqualValues(t, c.discarded, d.Discarded(), "%+v", c)
		})
	}
}

func TestAlternatingTopicsShareTraceMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		d := w.dispatcher("")
		require.NoError(t, d.Start(t.Context()))
		for range 40 {
			require.True(t, d.Append(traceOf("T", "t")))
			require.True(t, d.Append(traceOf("U", "u")))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(101 * time.Millisecond) // later records do not prolong the wait of the first
		reqs, list := traced(t, a, trace.Topic)
		require.Len(t, list, 80)
		require.Len(t, reqs, 2)
		require.ElementsMatch(t, []string{"t", "u"}, []string{properties(reqs[0])["KEYS"], properties(reqs[1])["KEYS"]})
	})
}
