// Package kept reads and writes kept files. They hold the live records of the segments that retention has deleted.
//
//	commitlog/00000000002147483648   whole segments, from the boundary on
//	commitlog/kept-00000007          records from before the boundary, sorted by queue; never changed
//	commitlog/kept.list              the boundary, the files, and the queue offsets that are live
//
// A record keeps its bytes, its physical offset and its queue offset. It exists only while the [List] names it, so a file may
// hold dead records. A [Shelf] reads the files of one store and replaces its list. A [Writer] makes a file.
//
// Package retention explains when that happens. docs/reference/formats.md has the bytes.
package kept
