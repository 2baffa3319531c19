// Package convention holds what RocketMQ's clients and brokers must compute alike, although no request defines it: which consumer reads
// which queue, the unique id of a message, and the handle that recalls a timed message. Our clients and our broker share it, so they agree.
package convention
