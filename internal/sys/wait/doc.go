// Package wait has two ways for a goroutine to wait: a pause that ends with its context or a [Signal], and a [Bell] that wakes many at once.
package wait
