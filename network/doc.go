// Package network declares the types that the clients and the servers share. It has no behaviour of its own.
//
// Packages producer and consumer use [ClientOptions], [Credentials], [Queue] and [BrokerError]. Packages broker and
// namesrv use [TLS]. [Protection] guards the ports on which brokers and copies exchange the log.
package network
