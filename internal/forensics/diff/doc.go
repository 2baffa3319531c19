// Package diff compares two stores. It reduces messages, units and entries to hashes, and compares single items only where
// the sums of those differ. It compares settings by value.
package diff
