// Package history turns the listing of a bucket into histories of a log, and verifies and prunes them.
//
// A pack's name has the running sum of the log at its start and at its end, so the names link the packs. They do not show the sums
// inside a pack. Whether a state or a left-over tail pack that ends there belongs to the same log, only the pack's bytes tell.
//
// A [Listing] and its histories share buffers, so only one goroutine may use them at a time.
package history
