package commitlog

import "time"

var NewGroup = newSharedSync

// Quorum returns the number of writers for which the next sync waits.
func Quorum(crowd int64, took time.Duration) int64 {
	return (&gathering{crowd: crowd, took: took}).quorum()
}
