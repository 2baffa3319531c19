// Package removals is the service behind trims, deleted topics and a program's values.
//
// All three derive from records in the log (package catalog), so a restart, a copy and a new leader find them there. The service also
// tells retention which messages are still live or unconsumed.
//
// # Removals
//
// A removal changes no file but the log. Queues and index keep the units and keys of removed messages, and readers ask the service
// what to leave out ([Service.Floor], [Service.Hides]). So recovery, rebuild and the checks see ordinary queues, and need no rule for
// removals. Only archives, which outlive the log, must follow later ([Service.ArchiveFloor]).
//
// A removal concerns only the records before it. A pass that takes its segment leaves those out, so a removal is never kept. And if RocketMQ
// starts a queue again at offset 0, an old trim spares the new messages, although their queue offsets lie below it.
//
// That rule needs care in one place. A delivery or a retry could test its topic before a deletion, and land after it, where it would
// stay. So the store's DeleteTopic pauses deliveries and retries while it calls [Service.DeleteTopics].
//
// # Values
//
// A value must outlive the segment of its record. [Service.Outlive] saves it in catalog.BaseFile. A kept file would serve less well,
// because one record may set many values, of which only one is still current.
//
// A broker group's snapshots leave the catalog out, because it may be far larger than they are. A member or a copy that has not seen
// the log from its start fetches the catalog from a peer instead ([Service.Share], [Service.Adopt]).
package removals
