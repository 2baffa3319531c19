package stat

// Share is the part of the log that belongs to one topic, queue, hour, size class or tag.
type Share struct {
	Name      string `json:"name"`
	Records   int64  `json:"records"`
	Bytes     int64  `json:"bytes"`     // whole records
	BodyBytes int64  `json:"bodyBytes"` // as stored
}

// LogUse breaks down the bytes of the commit log. Records, Blanks, Damaged and Slack add up to Bytes.
type LogUse struct {
	Files   int   `json:"files"`
	Bytes   int64 `json:"bytes"`
	Start   int64 `json:"start"`
	End     int64 `json:"end"`     // end of the last record
	Records int64 `json:"records"` // bytes in intact records
	Blanks  int64 `json:"blanks"`  // padding at the ends of segments
	Damaged int64 `json:"damaged"` // bytes in damaged ranges
	Zeros   int64 `json:"zeros"`   // the part of Damaged that holds only zeros
	Slack   int64 `json:"slack"`   // unused space after the last record
	Missing int64 `json:"missing"` // gaps between segments
	// Removed is the part of Records that holds trimmed messages and those of deleted topics.
	Removed int64 `json:"removed,omitempty"`
}

// KeptUse summarizes the kept files.
type KeptUse struct {
	Files       int   `json:"files"`
	Bytes       int64 `json:"bytes"`
	Records     int64 `json:"records"`     // live ones that matched the filter
	RecordBytes int64 `json:"recordBytes"` // of all live ones
}

// QueueUse summarizes the consume queue files.
type QueueUse struct {
	Queues  int   `json:"queues"`
	Files   int   `json:"files"`
	Bytes   int64 `json:"bytes"`
	Units   int64 `json:"units"`
	Fillers int64 `json:"fillers"`
	Slack   int64 `json:"slack"` // unused bytes
	// Holes counts the offsets inside a queue's range that no record has.
	Holes int64 `json:"holes"`
}

// IndexUse describes how full an index file is.
type IndexUse struct {
	File      string  `json:"file"`
	Slots     int32   `json:"slots"`
	UsedSlots int32   `json:"usedSlots"`
	Room      int32   `json:"room"` // entries that fit
	Keys      int32   `json:"keys"`
	Fill      float64 `json:"fill"` // Keys divided by Room
	// LongestChain is the largest number of entries in one slot. A query may have to read them all.
	LongestChain int32 `json:"longestChain"`
}

// GroupLag is a consumer group's backlog in one queue.
type GroupLag struct {
	Group   string `json:"group"`
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"` // the stored offset: the next message to read
	End     int64  `json:"end"`    // the queue offset of the next message, after the next opening
	// Lag counts the unread messages, the jobs and the retries. The retries in "%RETRY%" + Group count for that topic instead.
	Lag      int64 `json:"lag"`
	InFlight int64 `json:"inFlight,omitempty"`
	Retrying int64 `json:"retrying,omitempty"`
	// Lost counts the messages ahead of the group that damage or a cut has taken. They are no part of Lag.
	Lost int64 `json:"lost,omitempty"`
	// Missed counts the messages that retention took before the group had finished them. They are no part of Lag.
	Missed int64 `json:"missed,omitempty"`
}

// Result describes what uses the space in a store. Topics, ByQueue and Tags are sorted by bytes, largest first.
type Result struct {
	Line    string     `json:"line"`
	Clean   bool       `json:"clean"`
	At      int64      `json:"at"`      // time of the inspection in ms
	Records int64      `json:"records"` // records that matched the filter
	Log     LogUse     `json:"log"`
	Kept    KeptUse    `json:"kept,omitzero"`
	Queues  QueueUse   `json:"queues"`
	Topics  []Share    `json:"topics"`
	ByQueue []Share    `json:"byQueue"`
	Hours   []Share    `json:"hours"` // by store time in UTC, oldest first
	Sizes   []Share    `json:"sizes"` // by stored body size, smallest first
	Tags    []Share    `json:"tags"`
	Index   []IndexUse `json:"index"`
	Lags    []GroupLag `json:"lags"` // largest first
	// Jobs counts the open jobs of work queues and of POP, in the topics that the filter allows.
	Jobs     int64    `json:"jobs,omitempty"`
	Archived Archived `json:"archived,omitzero"`
	// DeadLetters counts those that were neither removed nor redriven, by group.
	DeadLetters map[string]int64 `json:"deadLetters,omitempty"`
	// Producers has the senders' addresses without their ports. Keys counts a message for each of its keys. Both are sorted by
	// bytes, and keep only the largest shares if there are more than 65536.
	Producers []Share `json:"producers,omitempty"`
	Keys      []Share `json:"keys,omitempty"`
	// Uncounted is the most bytes that a share of Producers or Keys can lack, or an unlisted one can have. 0 means exact.
	Uncounted int64 `json:"uncounted,omitempty"`
}

// Others names the share of everything that is not counted separately. NoTag names the share of records without a
// tag.
const (
	Others = "(others)"
	NoTag  = "(no tag)"
)

// RecordBytes returns the bytes of the intact records in the log and the kept files, and of the counted ones beyond those.
func (s *Result) RecordBytes() int64 { return s.Log.Records + s.Kept.RecordBytes + s.Archived.Bytes }
