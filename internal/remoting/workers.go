package remoting

import (
	"sync"
	"sync/atomic"
)

// workers run the handlers of a server's requests. A goroutine that has finished one request waits for the next. Its stack
// has grown by then; growing the stack of a new goroutine costs more than handling a small request.
type workers struct {
	tasks chan task
	idle  atomic.Int32 // about how many are waiting
	stop  chan struct{}
	once  sync.Once
	all   sync.WaitGroup
}

// task is one request or one burst to handle.
type task struct {
	conn  *Conn
	req   *Command
	burst *burst
	held  int64 // bytes of large frames
}

// maxIdleWorkers is the largest number of waiting workers.
const maxIdleWorkers = 128

func newWorkers() *workers { return &workers{tasks: make(chan task), stop: make(chan struct{})} }

// do handles a request on another goroutine. It never waits.
func (w *workers) do(t task) {
	if w == nil {
		first := t
		go first.run()
		return
	}
	select {
	case w.tasks <- t:
	default:
		first := t // a copy, so that a request for a waiting worker allocates nothing
		w.all.Go(func() { w.work(first) })
	}
}

func (w *workers) work(t task) {
	for {
		t.run()
		t = task{} // an idle worker must not keep the memory of a request
		if w.idle.Add(1) > maxIdleWorkers {
			w.idle.Add(-1)
			return
		}
		select {
		case t = <-w.tasks:
			w.idle.Add(-1)
		case <-w.stop:
			return
		}
	}
}

func (t *task) run() {
	c, n := t.conn, t.size() // answering releases a burst
	defer c.handlers.Done()
	if t.burst == nil {
		c.serve(t.req)
	} else {
		c.handleBurst(t.burst)
		c.answerBurst(t.burst, true)
	}
	c.limits.requests.Give(c.owner, int64(n))
	t.free(n)
}

// size returns the number of requests.
func (t *task) size() int {
	if t.burst == nil {
		return 1
	}
	return len(t.burst.requests)
}

// free releases the task's bytes, and its n slots in the connection.
func (t *task) free(n int) {
	t.conn.release(t.held)
	for range n {
		<-t.conn.slots
	}
}

// refuse answers that the server has too many requests.
func (t *task) refuse() {
	c, requests := t.conn, []*Command{t.req}
	if t.burst != nil {
		requests = t.burst.requests
	}
	for _, req := range requests {
		busy := req.Refuse(SystemBusy, "[OVERLOAD]more than %d requests at once", c.opts.MaxInFlight)
		c.LogRefusal(req, busy)
		c.answer(req, busy, true)
	}
}

// close ends the workers. No more requests may come. A second call waits for the same.
func (w *workers) close() {
	w.once.Do(func() { close(w.stop) })
	w.all.Wait()
}
