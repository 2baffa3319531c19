// Package pb holds the messages and stubs of RocketMQ's gRPC protocol, generated from messaging.proto.
//
// A program may link it together with Apache's Go client: the two register different names with the protobuf runtime.
package pb

//go:generate bash generate.sh
