// Package transactions reads transactions in both forms: the state table and redo log of 3.1, and the half messages of 4.3
// and later.
package transactions
