// Package help lays out the help of storectl's verbs. It holds their examples and the groups of their flags.
//
// A new verb needs two examples in examples.txt, and a new flag a place in flags.go. The tests of storectl check both, and
// run every example.
package help
