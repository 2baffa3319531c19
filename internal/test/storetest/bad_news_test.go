package storetest

import (
	"context"
	"log"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// listener is a default handler that keeps the messages of all levels.
type listener struct {
	mu     sync.Mutex
	heard  []string
	onEach func()
}

// listenToDefault replaces the default logger, so its test must not run in parallel.
func listenToDefault(t *testing.T) *listener {
	l, was, output, flags := &listener{onEach: func() {}}, slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(l))
	t.Cleanup(func() {
		slog.SetDefault(was)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	return l
}

func (l *listener) Enabled(context.Context, slog.Level) bool { return true }
func (l *listener) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *listener) WithGroup(string) slog.Handler            { return l }

func (l *listener) Handle(_ context.Context, r slog.Record) error {
	l.onEach()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard = append(l.heard, r.Message)
	return nil
}

func (l *listener) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heard
}

// badDays make work lost or stuck, by the words that tell of it.
var badDays = map[string]func(*depot){
	"unconsumed messages deleted": func(d *depot) {
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{MaxBytes: 2 * depotSegment, KeepUnconsumed: true}))
		d.SetConsumerOffset("Busy", "g", 0, 0)
		d.fill(4)
		time.Sleep(time.Minute)
	},
	"a group has not consumed": func(d *depot) {
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{MaxAge: time.Minute, Hours: rocketstore.EveryHour(), KeepUnconsumed: true}))
		d.SetConsumerOffset("Busy", "g", 0, 0)
		d.fill(2)
		time.Sleep(3 * time.Minute)
	},
	"deleted by force": func(d *depot) {
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{NoKeptFiles: true}))
		d.putDelayed("T", 1, 2)
		d.fill(2)
		d.expire(rocketstore.ExpireOptions{Force: true})
	},
	"consumer offset not set": func(d *depot) { d.SetConsumerOffset("T", "a typo", 0, 1) },
	"messages are lost": func(d *depot) {
		d.fill(3)
		require.NoError(d, d.Close(d.Context()))
		require.NoError(d, d.disk.Remove("commitlog/00000000000000065536"))
		d.open()
	},
}

func TestWithoutALoggerBadNewsReachesTheDefaultOneBeforeCloseReturns(t *testing.T) {
	for want, badDay := range badDays {
		for _, logger := range []*slog.Logger{nil, slog.New(slog.DiscardHandler)} {
			l := listenToDefault(t)
			inDepot(t, func(o *rocketstore.Options) { o.Logger = logger }, func(d *depot) {
				l.onEach = func() { time.Sleep(10 * time.Millisecond) }
				badDay(d)
				require.NoError(d, d.Close(d.Context()))
				if logger != nil {
					require.Empty(d, l.all(), want)
					return
				}
				require.NotEmpty(d, l.all(), want)
				require.Contains(d, l.all()[0], want)
			})
		}
	}
}

func TestTheDefaultLoggerMayCallTheStore(t *testing.T) {
	l := listenToDefault(t)
	inDepot(t, noRules, func(d *depot) {
		l.onEach = func() { // retention logs with its turn held
			d.expire(rocketstore.ExpireOptions{})
			d.putWords("Log", "heard")
		}
		badDays["deleted by force"](d)
		synctest.Wait()
		require.Equal(d, []string{"heard"}, d.arrived("Log"))
	})
}

func TestAHealthyStoreIsSilent(t *testing.T) {
	l := listenToDefault(t)
	rules := rocketstore.Retention{MaxAge: time.Minute, Hours: rocketstore.EveryHour(), MaxBytes: 3 * depotSegment}
	inDepot(t, func(o *rocketstore.Options) { o.Retention = rules }, func(d *depot) {
		for _, stop := range []func() error{func() error { return d.Abandon() }, func() error { return d.Close(stopped(d.T)) }} {
			d.putWords("Jobs", "a b")
			d.putDelayed("T", 1, 2)
			d.putTimers("T", 1, 10, 4*time.Minute)
			require.NoError(d, d.commit(func(b *rocketstore.Batch) {
				b.Put(&message.Message{Topic: "T"})
				b.SetValue("key", nil)
				b.IfNew(time.Now().String())
			}))
			d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
				jobs := receive()
				require.NoError(d, jobs[0].Ack(d.Context()))
				require.NoError(d, jobs[1].Retry(d.Context(), time.Hour))
			})
			d.fill(5)
			time.Sleep(6 * time.Minute)
			require.NoError(d, d.rewind())
			require.NoError(d, stop())
			d.open()
		}
		require.Positive(d, d.start())
	})
	require.Empty(t, l.all())
}
