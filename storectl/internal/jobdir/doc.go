// Package jobdir keeps the files of a job that may be interrupted, so that the same command resumes it.
//
// An import or a snapshot grows in a locked [Work] directory, and its result appears only when it is complete. A job that only
// reads or sends keeps its position in a [Cursor] file. [Fresh] takes back a store that a failed job has created.
package jobdir
