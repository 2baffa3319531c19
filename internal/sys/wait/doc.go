// Package wait has two ways for a goroutine to wait: a pause that ends with its context, and a [Bell] that wakes many at once.
package wait
