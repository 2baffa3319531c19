// Package osfs keeps a store's files in directories of the operating system. It makes all system calls of package
// mappedfile, and holds all code that differs between systems.
//
// A [Dir] is one directory, which names and symbolic links cannot leave. [Open] returns one, or combines several if a
// folder is spread over disks. Names are slash-separated and relative to the store. An [FS] is safe for concurrent use.
//
// Snapshots share files with the store through hard links. Opening such a file for writing first replaces it with a copy.
//
// Package mappedfile defines the public interfaces and their contracts, and adapts the types of this package to them.
package osfs
