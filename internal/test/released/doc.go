// Package released compares the exit statuses and metrics of storectl with those of the last release, because scripts and dashboards
// rely on them. The folder stores does the same for users' stores and backups. The package is imported by tests only.
//
// The lists in storectl/testdata/released are text, one promise a line, sorted. A line that is missing today, or reads differently,
// is a break for somebody; new lines are not. [Compare] finds the breaks.
//
// # A new release
//
// First add what the release writes. The comment of internal/test/released/stores says how to add its stores and backups, and
// internal/consensus/released_test.go how to add a member of a group. Then renew the lists:
//
//	go test ./storectl -run Released -update
//
// Last, make it the lastRelease of internal/test/faults.
package released
