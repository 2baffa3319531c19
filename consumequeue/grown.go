package consumequeue

import "sync"

// grownQueues lists the queues whose end has risen, each once.
type grownQueues struct {
	mu    sync.Mutex
	list  []*Queue // guarded by mu
	spare []*Queue // belongs to VisitGrown
}

// VisitGrown calls visit for each queue whose end has risen since the last call. If visit returns true, the next call
// visits that queue again. One goroutine at a time may call it.
func (t *Table) VisitGrown(visit func(*Queue) (again bool)) {
	g := &t.grown
	g.mu.Lock()
	g.list, g.spare = g.spare[:0], g.list
	g.mu.Unlock()
	for _, q := range g.spare {
		q.grown.Store(false)
		if visit(q) {
			q.markGrown()
		}
	}
	clear(g.spare)
}

// markGrown is called after the end has risen.
func (q *Queue) markGrown() {
	if q.grown.Load() || q.grown.Swap(true) {
		return
	}
	g := &q.table.grown
	g.mu.Lock()
	defer g.mu.Unlock()
	g.list = append(g.list, q)
}
