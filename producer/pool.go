package producer

import (
	"context"
	"slices"
	"sync"
)

// task is a piece of work for a pool.
type task interface{ run() }

// taskFunc adapts a function to task.
type taskFunc func()

func (f taskFunc) run() { f() }

// pool runs tasks on goroutines that exit when idle. It starts up to limit goroutines, and then queues tasks.
type pool struct {
	limit, queue int

	mu      sync.Mutex
	waiting []task // those before first have started
	first   int
	running int
	closed  bool
	all     sync.WaitGroup
}

// submit schedules tasks until the pool is full or closed, and returns the rest.
func (p *pool) submit(tasks ...task) []task {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(tasks) > 0 && p.add(tasks[0]) {
		tasks = tasks[1:]
	}
	return tasks
}

// add schedules t, unless the pool is full or closed. The caller holds mu.
func (p *pool) add(t task) bool {
	switch {
	case p.closed:
		return false
	case p.running < p.limit:
		p.spawn(t)
	case len(p.waiting)-p.first < p.queue:
		if len(p.waiting) == cap(p.waiting) && p.first > len(p.waiting)/2 {
			p.waiting, p.first = slices.Delete(p.waiting, 0, p.first), 0
		}
		p.waiting = append(p.waiting, t)
	default:
		return false
	}
	return true
}

// spawn starts a goroutine that begins with t. The caller holds mu.
func (p *pool) spawn(t task) {
	p.running++
	p.all.Add(1)
	go p.work(t)
}

// work runs t and then the queued tasks.
func (p *pool) work(t task) {
	defer p.all.Done()
	for ; t != nil; t = p.next() {
		t.run()
	}
}

// next returns the next queued task, or nil if the goroutine should exit.
func (p *pool) next() task {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first == len(p.waiting) {
		p.waiting, p.first = p.waiting[:0], 0
		p.running--
		return nil
	}
	t := p.waiting[p.first]
	p.waiting[p.first] = nil
	p.first++
	if p.first < len(p.waiting) {
		prefetchPending(p.waiting[p.first])
	}
	return t
}

// runAllNow starts a goroutine for each queued task, so that a stuck task blocks no other.
func (p *pool) runAllNow() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.waiting[p.first:] {
		p.spawn(t)
	}
	p.waiting, p.first = nil, 0
}

// idle reports whether no task is running.
func (p *pool) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running == 0
}

// close refuses further work.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// waitFor waits until a closed pool is idle or ctx ends.
func (p *pool) waitFor(ctx context.Context) error {
	if p.idle() {
		return nil // even if ctx has ended
	}
	done := make(chan struct{})
	go func() {
		p.all.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
