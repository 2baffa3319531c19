package ends

import "time"

// A restore gives out the offsets of the lost messages again, and no evidence shows how many those are. So its queues cannot
// continue after them, and the groups go back instead. These limits say for how long a consumer may still return with a position
// from before the restore. They count from the first record after it, because until then no offset was given out twice.
const (
	// RestoreWindow applies to every consumer. It is short, because a new group looks like one that the backup has missed.
	RestoreWindow = time.Hour
	// RestoreTerm applies to the groups that the backup knows, until they have read on.
	RestoreTerm = 7 * 24 * time.Hour
)
