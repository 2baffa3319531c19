// Package service is the contract between a store and the services that run on it, such as delays and transactions.
//
// A service is work that the store does by itself, such as delivering timers. It keeps its messages in the log, and its progress in
// the store's tables. It sees the store as a [Store], and cannot tell whether that store is in a group. The store keeps a list of
// [Service] values and treats them all alike: at an opening, a save, a cut, a change of leader and a deletion of segments.
//
// # Waiting
//
// A store may have very many queues and groups, most of them quiet. So no service polls each of them. The store reports to the work
// queues which queue has grown, which offset has moved and what was removed, and only the groups concerned wake up.
//
// A service that waits for a time does not sleep all the way, because somebody may set the clock meanwhile. It reads the clock again
// after [LookAtClockEvery].
//
// # Adding a service
//
// Each folder beneath is one service, or a helper of some. They may import engine and the layers below it, but not package assembly.
// Implement [Service], with [Passive] for the methods without work, and list the service in createServices of package assembly.
// Then add it to the tests of [Holder].
package service
