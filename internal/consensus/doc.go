// Package consensus runs one member of a broker group, on github.com/hashicorp/raft. Package replicated is its public face, and
// describes what a group promises. The broker and storectl use this package directly.
//
// Members talk on one TCP port, [PortOffset] above the port in their address. Tools call that port through a [Client].
//
// To read the source, begin with the account of the raft state machine at the head of fsm.go. upgrade.go explains how two releases mix.
package consensus
