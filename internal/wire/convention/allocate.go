package convention

import "slices"

// AllocateAverage returns the run of queues for member k of n. The first members get one more if the queues do not divide evenly.
func AllocateAverage[Q any](queues []Q, k, n int) []Q {
	if k >= len(queues) {
		return nil
	}
	each, extra := len(queues)/n, len(queues)%n
	return slices.Clone(queues[k*each+min(k, extra) : (k+1)*each+min(k+1, extra)])
}

// AllocateCircle returns the queues for member k of n when they are dealt in turn.
func AllocateCircle[Q any](queues []Q, k, n int) (share []Q) {
	for i := k; i < len(queues); i += n {
		share = append(share, queues[i])
	}
	return share
}
