// Package assembly puts the parts of a store together: it opens them in order, connects the services, and closes them again.
//
// A rocketstore.Store is defined as a [Store], with only the methods that a user calls. So replication, the broker and the tools
// convert between the two, and reach the machinery directly:
//
//	jobs := (*assembly.Store)(store).Jobs()
//
// The root package declares the types that users see, and holds the code that is written in those types: reads, cursors, batches
// and the administration of groups. A method that exists in both packages is explained there.
//
// Begin with mode.go, which lists the uses of a store, and open.go, which has the steps of opening.
package assembly
