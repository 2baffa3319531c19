// Package snapshot copies a store while a broker writes to it, for Store.Snapshot, the verb snapshot and continuous backups.
//
// The copy looks like the store after a crash, because the files are read in this order:
//
//  1. The checkpoint and config, which may claim no more than the other files hold.
//  2. The derived files.
//  3. The start of the log. Its segments are held open, so retention cannot take them away.
//  4. The kept files, the files that retention saves before it deletes, the compaction logs, and the sizes in tiered storage.
//     They hold what the log before that start has left.
//  5. The end of the log, so that nothing points past it.
package snapshot
