package change

import "errors"

// ErrMaxDisk is part of the error for a change that the limit on the store's directory refuses.
var ErrMaxDisk = errors.New("the store has reached Retention.MaxDisk")
