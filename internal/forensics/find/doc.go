// Package find selects messages by a filter. It uses an id, a queue unit or the index where it can, and otherwise scans the
// log. It also merges in the messages that only compaction logs and tiered storage hold.
package find
