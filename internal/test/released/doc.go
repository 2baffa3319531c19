// Package released compares what users rely on with the last release: exported Go names here, verbs, flags, exit statuses
// and metrics in the tests of storectl, and their stores and backups in the folder stores.
//
// The lists in testdata are text, one promise a line, sorted. A line that is missing today, or reads differently, is a break
// for somebody; new lines are not. [Compare] finds the breaks. The package is imported by tests only.
// A type that can be compared with == has a line of its own.
//
// # A new release
//
// First add what the release writes. The comment of internal/test/released/stores says how to add its stores and backups, and
// replicated/released_test.go how to add a member of a group.
//
// Check out the commit of the release, copy today's internal/test/released, testdata/stores and storectl/released_test.go into it,
// and run there
//
//	go test ./internal/test/released ./storectl -run Released -update
//
// Then copy the changed lists of both testdata folders back. Last, make it the lastRelease of internal/test/faults, and give the
// release before it a line in the stage longfaults of .ci/run.
package released
