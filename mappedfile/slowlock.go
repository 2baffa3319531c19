package mappedfile

import "sync"

// slowLock is a lock that is held while the disk works. Unlike a mutex, it lets the clock of package synctest move on meanwhile.
type slowLock struct {
	mu    sync.Mutex
	freed sync.Cond
	held  bool
}

func (l *slowLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.freed.L == nil {
		l.freed.L = &l.mu
	}
	for l.held {
		l.freed.Wait()
	}
	l.held = true
}

func (l *slowLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = false
	l.freed.Signal()
}
