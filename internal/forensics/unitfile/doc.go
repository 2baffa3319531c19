// Package unitfile reads segments of fixed-size units, as queues, the state table and the redo log have them. A [Walk]
// visits all units and reports damage. A [Reader] reads single units by position.
package unitfile
