// Package day runs each loop of the manual and the examples through the events of an ordinary day. It holds only tests.
//
// A service opens a store, runs one program on it, and closes the store when its context ends, as the manual does. It takes an
// operator's commands as lines of text, and reports each message that its handler sees. An event starts, commands and stops such
// services, and then says which messages the handler must have seen, and how often.
//
//	go test ./internal/test/day                # goroutines, a disk in memory and a simulated clock
//	LONG_TESTS=1 go test ./internal/test/day   # also processes, a directory and SIGTERM
//
// To add a program, copy its loop into programs_test.go and enter it in the list there. TestEachLoopOfTheManualIsAProgram fails
// until that is done, and again when the manual changes. To add an event, enter it in the list of events_test.go.
package day
