// Package admin is what an operator does to the jobs of a group: look at them, reset, redrive, cancel and delete. Package jobs
// delivers them, and does not know this package.
//
// The package has no state. A change is one [jobs.Joint], during which its groups stand still. Package backlog decides which work it concerns,
// and this package turns that into edits. A [Survey] only reads, while consumers go on. Dead letters wait for an operator, so [Letters]
// keeps them from retention.
package admin
