package consumer

import (
	"sync"
	"time"
)

// Go collects garbage whenever the heap has doubled. A small program that reads a backlog would collect hundreds of times a
// second, and lose a third of its rate. So a consumer with large pulls keeps a block of memory that it never uses.
const (
	maxHeadroom = 16 << 20 // bytes
	headroomFor = 5 * time.Second
)

// headroom is that block. The zero value has none.
type headroom struct {
	mu    sync.Mutex
	block []byte
	timer *time.Timer
}

// keep makes collections rarer for some seconds. The block and the added garbage take at most half of limit, in bytes.
func (h *headroom) keep(limit int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.block == nil {
		h.block = make([]byte, min(limit/4, maxHeadroom))
	}
	if h.timer == nil {
		h.timer = time.AfterFunc(headroomFor, h.release)
	} else {
		h.timer.Reset(headroomFor)
	}
}

func (h *headroom) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.block = nil; h.timer != nil {
		h.timer.Stop()
	}
}
