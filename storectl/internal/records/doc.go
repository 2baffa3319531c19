// Package records selects records of a commit log by the flags of a verb, and prints them as a table, JSON, CSV or bare bodies.
package records
