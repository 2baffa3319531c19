// Package timers works out which timed and popped messages still wait. From that it checks and rebuilds the files that
// RocketMQ's timer uses.
// It also holds the progress of the delay levels against the log, as an opening does.
package timers
