package pops

import "github.com/rocketstore/rocketstore/internal/text/names"

// FormatVersion is the format version of a store in which a job with a key has had a check point. Earlier releases would let younger
// jobs overtake it.
const FormatVersion = 8

// VersionQueue shows FormatVersion by having had a record. Such a record is an empty list of marks, in the first batch of each segment
// with such a check point. So a copy of the log has the version too.
var VersionQueue = names.Queue{Topic: names.JobsTopic, ID: 1}
