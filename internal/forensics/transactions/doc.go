// Package transactions tells what has become of each transaction: of the prepared messages of 3.1, and of the half messages of 4.3
// and later.
//
// A [History] comes from the commit log alone. The state table, the redo log and the saved progress decide only whether a broker
// asks the producer again, so they are held against the history, and never replace it. Every tool gets its answer from here:
// [List] for a store, [Of] for one record, and a [Builder] for a caller that walks the log itself.
package transactions
