// Package batchlog is the form that an atomic batch has in the commit log.
//
// A batch is a row of ordinary records with one store time:
//
//	head   message   message   …   trailer
//
// The head says how many records follow. The trailer holds the batch's consumer offsets and ids. A batch without those has no
// trailer. The trailer comes last, so only a batch that was written whole has one.
//
// Head and trailer are records of their own, in the topic names.BatchTopic. A property in the messages would be smaller, but a retry
// or a delivery copies properties. Such a copy would look like an unfinished batch.
//
// The log and the queues receive a batch piece by piece, but readers must see all of it or none. So dispatch waits at a head for
// the rest, and readers ignore the units after the last whole batch. They take no lock for that; see [Visibility].
//
// docs/reference/formats.md has the bytes.
package batchlog
