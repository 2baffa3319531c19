package badnews_test

import (
	"errors"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/badnews"
)

// pipe collects lines once it is open.
type pipe struct {
	open  chan struct{}
	lines []string
}

func (p *pipe) Write(line []byte) (int, error) {
	<-p.open
	p.lines = append(p.lines, string(line))
	return len(line), nil
}

// withBlockedDefault makes the default logger write to a pipe that is not open yet.
func withBlockedDefault(t *testing.T, test func(*testing.T, *pipe)) {
	defer log.SetOutput(log.Writer())
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{open: make(chan struct{})}
		log.SetOutput(p)
		test(t, p)
	})
}

func TestOnlyErrorsArePassedOnAsTheyWere(t *testing.T) {
	withBlockedDefault(t, func(t *testing.T, p *pipe) {
		logger, mapped := badnews.Or(nil), []byte("Orders")
		logger.Warn("quiet")
		logger.With("member", 1).WithGroup("queue").Error("lost", "topic", unsafe.String(&mapped[0], len(mapped)), "err", errors.New("cut"))
		clear(mapped)
		close(p.open)
		badnews.Flush(logger)
		require.Len(t, p.lines, 1)
		require.Contains(t, p.lines[0], "ERROR lost from=rocketstore member=1 queue.topic=Orders queue.err=cut")
	})
}

func TestAHungDefaultLoggerBlocksNobody(t *testing.T) {
	withBlockedDefault(t, func(t *testing.T, p *pipe) {
		logger := badnews.Or(nil)
		logger.Error("first")
		synctest.Wait()
		for range 1000 {
			logger.Error("more")
		}
		badnews.Flush(logger)
		close(p.open)
		badnews.Flush(logger)
		require.Equal(t, 256, strings.Count(strings.Join(p.lines, ""), "ERROR more"))
		require.Contains(t, p.lines[len(p.lines)-1], "count=744")
	})
}
