// Package rocketstoretest runs a RocketMQ name server and broker inside a test's process.
//
//	func TestOrders(t *testing.T) {
//		mq := rocketstoretest.Start(t, "Orders")
//		p, err := producer.New(&producer.Options{Group: "shop", NameServers: mq.NameServers()})
//		…
//	}
//
// Both listen on free loopback ports and keep everything in memory, so parallel tests can each have their own. They are
// the servers of the packages namesrv and broker, not fakes: retries, delays and transactions work as in production.
// Java, Go and Python clients need only [Cluster.NameServerAddr]. For tests in other languages, "storectl dev" runs the same pair.
//
// The gRPC clients of RocketMQ 5 connect to [Cluster.GRPCAddr]. They need the package broker/grpcfront:
//
//	mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: broker.Options{GRPC: grpcfront.New()}})
package rocketstoretest
