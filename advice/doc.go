// Package advice completes the storectl commands that messages recommend, so that users can copy and run them.
//
// A text writes a command as the help does, with DIR for the store directory and NEW for a directory that is not there yet. A command
// ends at a semicolon or with the text:
//
//	a queue is damaged; rebuild it from the log: storectl rebuild DIR --to NEW queues; storectl swap DIR --from NEW
//
// The program that shows the text knows the directory, and calls [Fill].
package advice
