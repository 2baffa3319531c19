package remoting

import (
	"sync"
	"sync/atomic"
)

// workers run the handlers of a server's requests. A goroutine that has finished one request waits for the next. Its stack
// has grown by then; growing the stack of a new goroutine costs more than handling a small request.
type workers struct {
	jobs chan job
	idle atomic.Int32 // about how many are waiting
	stop chan struct{}
	once sync.Once
	all  sync.WaitGroup
}

// job is one request or one burst to handle.
type job struct {
	conn  *Conn
	req   *Command
	burst *burst
	held  int64 // bytes of large frames
}

// maxIdleWorkers is the largest number of waiting workers.
const maxIdleWorkers = 128

func newWorkers() *workers { return &workers{jobs: make(chan job), stop: make(chan struct{})} }

// do handles a request on another goroutine. It never waits.
func (w *workers) do(j job) {
	if w == nil {
		first := j
		go first.run()
		return
	}
	select {
	case w.jobs <- j:
	default:
		first := j // a copy, so that a request for a waiting worker allocates nothing
		w.all.Go(func() { w.work(first) })
	}
}

func (w *workers) work(j job) {
	for {
		j.run()
		j = job{} // an idle worker must not keep the memory of a request
		if w.idle.Add(1) > maxIdleWorkers {
			w.idle.Add(-1)
			return
		}
		select {
		case j = <-w.jobs:
			w.idle.Add(-1)
		case <-w.stop:
			return
		}
	}
}

func (j *job) run() {
	c, n := j.conn, j.size() // answering releases a burst
	defer c.handlers.Done()
	if j.burst == nil {
		c.serve(j.req)
	} else {
		c.handleBurst(j.burst)
		c.answerBurst(j.burst, true)
	}
	c.limits.requests.Give(c.owner, int64(n))
	j.free(n)
}

// size returns the number of requests.
func (j *job) size() int {
	if j.burst == nil {
		return 1
	}
	return len(j.burst.requests)
}

// free releases the job's bytes, and its n slots in the connection.
func (j *job) free(n int) {
	j.conn.release(j.held)
	for range n {
		<-j.conn.slots
	}
}

// refuse answers that the server has too many requests.
func (j *job) refuse() {
	c, requests := j.conn, []*Command{j.req}
	if j.burst != nil {
		requests = j.burst.requests
	}
	for _, req := range requests {
		busy := req.Refuse(SystemBusy, "[OVERLOAD]more than %d requests at once", c.limits.maxRequests)
		c.LogRefusal(req, busy)
		c.answer(req, busy, true)
	}
}

// close ends the workers. No more requests may come. A second call waits for the same.
func (w *workers) close() {
	w.once.Do(func() { close(w.stop) })
	w.all.Wait()
}
