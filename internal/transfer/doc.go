// Package transfer moves records between stores. It defines the export format and turns an export into a new commit log.
//
// An export is either raw records, one after another as in the log, or one JSON object per record (see [Line]).
// An import has three steps:
//
//   - [Read] decodes the export, however it was saved, and applies the edits that people made to its lines.
//   - [Spool] keeps the records in a temporary file and returns them in the order in which they were stored.
//   - [Build] gives each record its place in the log and the queues of a new store.
package transfer
