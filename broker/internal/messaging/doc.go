// Package messaging is the front of a broker for the gRPC protocol of RocketMQ 5. It does what RocketMQ's proxy does: it
// applies the protocol's limits, translates messages and calls the operations of the core.
//
// An error travels as a status inside the response, not as a gRPC error. Each call is signed by itself, and none needs an
// earlier one, so clients go on after a restart. Receipts and transaction ids hold everything that their use needs.
package messaging
