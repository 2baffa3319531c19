package commitlog

// AppendPlaced appends to b the bytes that [Log.Append] would write for run to a log that ends at the physical offset end.
// They begin with a blank if run needs a new segment. run must fit into a segment. A negative queueOffset leaves the
// queue offsets unchanged.
func AppendPlaced(b, run []byte, end, segmentSize, storeTime, queueOffset int64) ([]byte, Result) {
	if rest := segmentSize - end%segmentSize; int64(len(run))+BlankSize > rest {
		b = append(AppendBlank(b, int(rest)), make([]byte, rest-BlankSize)...)
		end += rest
	}
	b = append(b, run...)
	n := stamp(b[len(b)-len(run):], end, storeTime, queueOffset)
	return b, Result{PhysicalOffset: end, Size: len(run), QueueOffset: queueOffset, Records: n, StoreTimestamp: storeTime}
}
