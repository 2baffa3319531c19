// Package raftdir keeps raft's files of one member, and notices when they have lost something.
//
//	raft/*.wal        the log, in raft-wal's segments
//	raft/wal-meta.db  the list of those files, the term and the last vote
//	raft/snapshots    the newest snapshot
//	raft/witness      a second record of what the member has acknowledged; see [Testimony]
//
// Raft assumes that a disk never forgets. [Open] therefore compares the files with the witness, and records a doubt if
// entries may be missing. Entries and votes are durable when their call returns. A [Dir] is safe for concurrent use.
//
// The package also works around faults of hashicorp/raft and raft-wal, and relies on details such as raft-wal's frames and
// raft's keys for votes. The methods in dir.go and wal_meta.go name each fault. Review them before you upgrade either library.
package raftdir
