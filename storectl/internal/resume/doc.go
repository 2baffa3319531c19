// Package resume keeps the files of a command that may be interrupted, so that a second run completes it.
//
// An import or a snapshot grows in a locked work directory, and its result appears only when it is complete. A command that only
// reads or sends keeps its position in a [Cursor] file. [Fresh] takes back a store that a failed command has created.
package resume
