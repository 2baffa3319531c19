// Package consumption tells what a consumer group has done with a stored message: popped it, acknowledged it, retried it, given up on it
// or consumed it. Package backlog counts what is unfinished; this package follows one message, also into the past.
package consumption
