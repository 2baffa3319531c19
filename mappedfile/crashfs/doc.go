// Package crashfs is a [mappedfile.FS] that simulates power cuts. It wraps another file layer, usually memfs, and records
// what is durable. From that it makes images: new file systems in one of the states that the disk may have if the power
// fails now. It can also make operations fail.
//
// # What is durable when
//
//	bytes written by WriteAt or through a mapping   after File.Sync, or Mapping.SyncRange of exactly that range
//	a length (Truncate, Allocate, growing WriteAt)  after File.Sync
//	a name created, removed, renamed                after SyncDir of its directory
//
// Anything that is not durable may be in an image or not, each piece independently and in any order: for each 4096-byte
// page the old bytes, the new bytes, or a mixture of 512-byte sectors; for a length, the durable one or any later one; for
// names, each change or not. A rename is one change: the image has the old name or the new one. The content of a file may
// be durable while its name is not. Writes through a mapping are found by comparing its bytes with the durable ones. If a
// removal in one directory and an addition in another are one rename, the file is never lost. After a sync of only the new
// directory, it may have both names.
//
// As on Linux, Mapping.SyncRange does nothing if the file was opened read-only.
//
// After a sync that was made to fail, the pages that it should have written are lost: a later sync succeeds and does not
// write them, as on Linux. They are dirty again after WriteAt, even of the same bytes, and after any other change.
//
// # Use
//
//	fsys := crashfs.New(memfs.New())
//	fsys.CrashAfter(n)                  // after n changing operations everything fails with ErrCrashed
//	workload(fsys)                      // runs until it sees that error
//	for seed := range uint64(100) {
//		reopen(fsys.Image(seed))        // recover, check what was acknowledged and that nothing was invented
//	}
//
// Seed 0 is the disk without anything that was not synced, seed 1 the disk with all of it (a killed process); other seeds
// are random. [FS.Images] returns the images of a short history one by one. For many images of one moment, take one
// [FS.Snapshot]. A crash test must also find a planted bug: [FS.Ignore] makes the disk lie, as if the caller had forgotten
// a sync.
package crashfs
