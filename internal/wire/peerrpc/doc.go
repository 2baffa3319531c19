// Package peerrpc lets the brokers of a broker group reach each other through the members' port.
//
// An [Endpoint] carries single calls. Unlike an entry of raft, a call is stored nowhere, so it may carry secrets. A [Link] carries the
// client connections that a follower passes to its leader. Both travel in the context of replicated.Start, which keeps them out of that
// package's API.
package peerrpc
