// Package timers works out which timed and popped messages still wait. From that it checks and rebuilds the files that
// RocketMQ's timer uses.
package timers
