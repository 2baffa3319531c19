package consumequeue

import (
	"errors"
	"fmt"
)

// ErrHole means that a queue offset is so far after the end of its queue that the units between are not filled.
var ErrHole = errors.New("queue offset too far past the end of the queue")

// MismatchError means that the queue already has another unit at the offset. Nothing was written.
type MismatchError struct {
	topic      string
	id         int32
	index      int64 // queue offset
	have, want Unit
}

func (e *MismatchError) Error() string {
	return fmt.Sprintf("queue %s/%d: unit %d is offset %d, size %d, tags code %d; to be appended: offset %d, size %d, tags code %d",
		e.topic, e.id, e.index, e.have.PhysicalOffset, e.have.Size, e.have.TagsCode, e.want.PhysicalOffset, e.want.Size, e.want.TagsCode)
}
