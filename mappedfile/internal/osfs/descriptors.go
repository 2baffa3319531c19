package osfs

import "sync/atomic"

// dirDescriptors is how many descriptors a locked [Dir] holds: two of its own, the lock file and the log's folder.
const dirDescriptors = 4

var descriptors atomic.Int64

// Descriptors returns about how many descriptors the open files and directories of this package hold.
func Descriptors() int { return int(descriptors.Load()) }

// share is a part of what Descriptors counts.
type share struct{ n atomic.Int64 }

func (s *share) set(n int64) { descriptors.Add(n - s.n.Swap(n)) }
