// Package advice completes the storectl commands that messages recommend, so that users can copy and run them.
//
// A text writes a command as the help does, with DIR for the store directory and NEW for a directory that is not there yet. A command
// stands in double quotes:
//
//	stop the broker, run "storectl rebuild DIR --to NEW", then "storectl swap DIR --from NEW"
//
// A command without quotes ends at a semicolon or with the line.
//
// The program that shows the text knows the directory, and calls [Fill].
package advice
