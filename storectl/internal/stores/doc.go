// Package stores opens the store that a command line names, to read, write or repair it.
//
// It refuses to write to a store that is in use. It also keeps an answer from looking complete when a store lacks its log, or
// holds messages in forms that are not read.
package stores
