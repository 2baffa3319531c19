// Package transfer moves records between stores. It defines the export format, writes it, and imports it into a store or brokers.
//
// An export is either raw records, one after another as in the log, or one JSON object per record (see [Line]).
// An [Exporter] decides what it needs, and a [Writer] encodes that. [Export] does both for a whole store, and can add its
// state (see [StateLine]). An import has three steps:
//
//   - [Read] decodes the export, however it was saved, and applies the edits that people made to its lines.
//   - [Spool] keeps the records in a temporary file and returns them in the order in which they were stored.
//   - [Import] gives each record its place in the log and the queues of a new store, and completes its other files.
//     Or a [Sender] sends the records to brokers, and keeps its position in a [SendCursor].
//
// A copy carries the state, not its history. The records of a new store have other physical offsets, so the source's batches cannot
// be replayed there. An export with state therefore holds each group's last offsets as lines, and takes the offsets out of the trailers.
// Two rules keep those lines true:
//
//   - The export reads the offsets before the log. Beside a running broker, they then never pass a message whose retry or result
//     the export lacks.
//   - The import refuses each edit that would change a queue offset to which the state refers. A group would otherwise skip or
//     repeat messages. Without state, such a message just gets the next offset of its queue.
//
// Timers get new queue offsets, but the id of a timed job holds its old one. So the new timer queue begins after all that the input
// refers to, and with state each waiting timer gets its id as a property.
//
// [CopyTransactions] needs no export. It turns the open transactions of a 3.1 store into half messages of a newer one.
package transfer
