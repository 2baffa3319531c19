package consensus

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// repeatAfter is how long a repeated warning of raft is logged at debug level. Raft warns at every heartbeat.
const repeatAfter = time.Minute

// raftSink passes raft's log lines to a slog.Logger.
type raftSink struct {
	logger *slog.Logger
	mu     sync.Mutex
	warned map[string]time.Time
}

func newRaftLogger(logger *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(&raftSink{logger: logger, warned: map[string]time.Time{}})
	return l
}

func (s *raftSink) Accept(_ string, level hclog.Level, text string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := slog.LevelDebug
	if level >= hclog.Warn && time.Since(s.warned[text]) > repeatAfter {
		to, s.warned[text] = slog.LevelWarn, time.Now()
	}
	attrs := []any{"event", text}
	for _, arg := range args {
		attrs = append(attrs, fmt.Sprint(arg))
	}
	s.logger.Log(context.Background(), to, "raft", attrs...)
}
