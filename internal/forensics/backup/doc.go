// Package backup makes a snapshot of a store directory of any line and mode, even while a broker writes to it. It tells
// package snapshot what to copy, and reports what the copy lacks.
package backup
