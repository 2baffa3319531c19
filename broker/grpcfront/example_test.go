package grpcfront_test

import (
	"context"
	"fmt"
	"log"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// A test's cluster gets a free gRPC port. With the same options it gets that port again, so clients survive a restart.
// Set Broker.Dir to keep the messages too.
func ExampleNew() {
	ctx := context.Background()
	options := &rocketstoretest.Options{Broker: broker.Options{GRPC: grpcfront.New()}}
	var endpoints []string
	for range 2 {
		mq, err := rocketstoretest.Open(ctx, options) // in a test: rocketstoretest.StartWith(t, options)
		if err != nil {
			log.Fatal(err)
		}
		endpoints = append(endpoints, mq.GRPCAddr())
		if err := mq.Close(ctx); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(endpoints[0] == endpoints[1])
	// Output: true
}
