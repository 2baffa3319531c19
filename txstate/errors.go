package txstate

import (
	"errors"
	"fmt"
)

// Errors for callers to branch on. Each is wrapped together with the record's number.
var (
	// ErrNotFound means that the table has no record with the number, or no open record for the commit log offset.
	ErrNotFound = errors.New("no such transaction record")
	// ErrOtherMessage means that the record belongs to another message.
	ErrOtherMessage = errors.New("the record belongs to another message")
	// ErrOtherGroup means that the record belongs to the message, but another producer group sent it.
	ErrOtherGroup = errors.New("the record belongs to another producer group")
	// ErrGap means that more than 2 000 000 slots are empty before the record.
	ErrGap = errors.New("too many numbers are missing before the record")
)

// MismatchError means that another record has the number already. Nothing was written.
type MismatchError struct {
	Number     int64
	have, want Record // the record in the table, the record to append
}

func (e *MismatchError) Error() string {
	return fmt.Sprintf("record %d already exists and differs: have %+v, want %+v", e.Number, e.have, e.want)
}
