// Package client holds what producers and consumers share: connections, topic routes, heartbeats and the handling of
// requests from brokers.
//
// A [Client] is a RocketMQ client instance. It has one id and any number of producers and consumers, one per group. It
// runs one goroutine for routes and one for heartbeats, besides those of its connections. [Client.Close] stops them all.
//
// Concurrent callers share one route lookup. Routes in use are cached and refreshed. The client starts with a random name
// server and keeps using it until it fails or lacks a topic.
package client
