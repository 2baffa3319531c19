// Package finding describes the problems of a store: their kinds, what each means, and what to do about it. It also formats
// their numbers and times, and runs the steps of a task that reports them. It reads no files.
package finding
