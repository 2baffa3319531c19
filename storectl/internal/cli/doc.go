// Package cli is the console of one run of storectl: its two streams, its exit status, and the forms of its output.
//
// Rows go to standard output, as a [Table] or as JSON lines. Findings, errors and remarks go to standard error. Text from a store
// is escaped, so that a terminal cannot act on it. An [App] is not safe for concurrent use, except that any goroutine may print
// a remark or a complaint.
package cli
