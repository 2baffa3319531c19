package commitlog

import "time"

var NewGroup = newSharedSync

// Quorum returns the number of writers for which the next sync waits.
func Quorum(crowd int64, took time.Duration) int64 {
	return (&gathering{crowd: crowd, took: took}).quorum()
}

// SleepAfterSync waits as after a slow sync with a crowd of waiters. arrive reports their number.
func SleepAfterSync(took time.Duration, crowd int64) (sleep func(), arrive func(waiters int)) {
	g := &gathering{took: took}
	g.init()
	return func() { g.sleep(crowd, time.Now()) }, g.count
}
