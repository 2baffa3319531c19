// Package inspect reads a store directory without changing it. It runs the same code as the reading verbs of storectl.
//
//	| To                                         | Call               | As storectl |
//	|--------------------------------------------|--------------------|-------------|
//	| open a directory                           | OpenDir or Open    |             |
//	| walk the records of the commit log         | Dir.Log            | cat         |
//	| find a message by its key or id            | Dir.Find           | get         |
//	| find damage, and count the lost messages   | Dir.Check          | check       |
//	| list transactions                          | Dir.Transactions   | tx          |
//	| list timers, jobs, retries, dead letters   | Dir.Pending        | pending     |
//
// The package takes no lock and needs no write permission. It works next to a running broker, although a write in progress may
// look like damage at the end of a file. It reads the stores of RocketMQ 3.1 to 5.x, also with DLedger or RocksDB.
//
// Damage is reported as a [Finding], and reading continues after it. A method that lists something passes each finding to its
// report function, which may be nil. An error from an iterator means that something could not be read at all.
//
// docs/tools/inspect.md is the manual.
package inspect
