// Package read reads the commit log and the queues of a store, whichever line and mode of RocketMQ wrote them. Its callers
// see a DLedger log, or one in several folders, as a plain log. They see queues and settings in RocksDB as plain files.
//
// There are three ways into the log. [Dir.Log] and its variants walk it and continue after damage. A [RecordReader] reads by
// physical offset. A [LogFile] scans one segment and leaves damage to its caller. A [Dir] is safe for concurrent use;
// readers are not.
//
// [Dir.Log], the reads by physical offset or queue offset, and a [Source] include the records of kept files. The other walks see
// only the segments and the queue files.
package read
