// Package memfs is a [mappedfile.FS] on the heap. It is fast, and the race detector sees it, which is not true of mapped
// memory. A mapping is a part of the file's own bytes, so ReadAt and all other mappings see what is written through one.
//
// A store on it does not wait for syncs, because there is no disk.
//
// It is stricter than a real system in order to find bugs: a file that is mapped can neither be cut below the mapped part
// nor grow, an unmapped mapping has no bytes, and [FS.Unreserved] lists the pages that were written through a mapping
// without being reserved before. On a full disk such a write would kill the process. [FS.Limit] makes the disk full.
//
//	store, err := rocketstore.Open("", &rocketstore.Options{
//		FS: memfs.New(), SegmentSize: 1 << 20, QueueSegmentSize: 20_000, IndexSlots: 1_000, IndexEntries: 4_000,
//	})
package memfs
