package messaging

import (
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

// warnEvery is the least time between two warnings with one code. Clients repeat many failed calls for ever.
const warnEvery = time.Minute

// throttle remembers when each status code was last logged.
type throttle struct {
	mu   sync.Mutex
	last map[pb.Code]time.Time
}

func (t *throttle) allows(code pb.Code) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.last[code]) < warnEvery {
		return false
	}
	if t.last == nil {
		t.last = map[pb.Code]time.Time{}
	}
	t.last[code] = time.Now()
	return true
}

// warn logs a problem of a call, unless one with the same code was logged recently.
func (s *Service) warn(x *call, what string, why *pb.Status) {
	if s.warned.allows(why.Code) {
		s.log.Warn(what, "code", x.code, "peer", x.from.RemoteAddr(), "status", why.Code.String(), "err", why.Message)
	}
}
