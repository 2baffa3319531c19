// Package finding describes the problems of a store: their kinds, what each means, and what to do about it. It reads no
// files.
package finding
