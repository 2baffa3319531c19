// Package instore tests the compactor inside a whole store. It holds only tests.
//
// Beside the compactor's internal tests, they would make go test compile the store a second time.
package instore
