// Package mappedfile stores a growing byte sequence in fixed-size, memory-mapped segment files. A store's commit log,
// consume queues and transaction files are built on it.
//
// # Layout
//
// A [Queue] is one directory of segments. Each file is named after the offset of its first byte, in 20 decimal digits.
// An append never spans two segments. DeleteBefore and TruncateAfter remove data at either end.
//
//	offset   size     file, with a SegmentSize of 1 MiB
//	0        1048576  00000000000000000000
//	1048576  1048576  00000000000001048576
//
// A file has no header and no trailer. The byte at offset n lies at position n % SegmentSize of its file.
//
// # Use
//
// An example, without error handling:
//
//	fsys, _ := mappedfile.OpenDir("store", nil)
//	q, _ := mappedfile.Open(fsys, "log", &mappedfile.Options{SegmentSize: 1 << 20})
//	defer q.Close()
//	off, _ := q.Append([]byte("hello"))
//	v, _ := q.View(off, 5)
//	fmt.Printf("%s\n", v.Bytes())
//	v.Release()
//
// All file access goes through [FS]. [OpenDir] uses the operating system, and [IOFS] reads any fs.FS. For tests, memfs
// keeps files on the heap, where the race detector sees them, and crashfs simulates power cuts.
//
// # Positions
//
//	Bounds start ... Flushed ... Bounds end ... Written ... end of the last file
//
// Everything before Flushed is durable. Readers see the bytes within Bounds. Written exceeds Bounds only in [Staged]
// mode. The bytes after Written are zero, except after an unclean stop. Open does not recover: the caller finds the end
// of the data with ViewSegment and then calls SetEnd or TruncateAfter.
//
// # Durability
//
// A segment's length, name and new parent directories become durable before its first byte counts as flushed, and before
// the next segment is created. A power cut therefore leaves no gap between files. A failed sync is final, because the
// kernel may have dropped the pages. Every later Append and Sync returns its error; reads still work. A program that opens
// the files again in the same boot must call [Rewrite] for the bytes that were not durable.
//
// # Memory
//
// Mapped bytes leave the package only in a [View]. A segment stays mapped until its last view is released. Blocks are
// reserved before they are written, so a full disk causes syscall.ENOSPC instead of a signal. [Guard] turns other faults
// into [ErrFault].
//
// With [Options].Populate, pages are created ahead of the end, so that appends take no page faults. The comment at the
// head of prepare.go explains who does that, and when.
//
// # Concurrency
//
// The caller must serialize Append, Fill, WriteAt, SetEnd, Begin, Repair, TruncateAfter and DeleteBefore. Sync, Commit and
// all reading methods may run concurrently with them, but bytes must not be read while WriteAt changes them.
package mappedfile
