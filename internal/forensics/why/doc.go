// Package why follows one message through a store. [Run] finds the step at which its way to the consumers ends, and [Trace]
// lists its events by time.
package why
