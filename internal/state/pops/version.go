package pops

import "github.com/rocketstore/rocketstore/internal/text/names"

// FormatVersion is the format version of a store that has had one of these records:
//
//   - A check point for a job with a key. Earlier releases would let younger jobs overtake it.
//   - The MarkCancelled of an unread message. Their resets would take the messages before it for read.
//   - A mark about a single dead letter. They would redrive that letter.
const FormatVersion = 8

// VersionQueue shows FormatVersion by having had a record. Such a record is an empty list of marks, in the first batch of each segment
// that needs the version. So a copy of the log has the version too.
var VersionQueue = names.Queue{Topic: names.JobsTopic, ID: 1}
