// Package words helps to phrase errors and logs. It counts things, finds the name that somebody meant to type, and shortens the input
// that a message repeats. Servers shorten it so that a huge request cannot cause a huge answer or log line.
package words
