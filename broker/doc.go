// Package broker serves a [github.com/rocketstore/rocketstore.Store] over RocketMQ's wire protocol. Java clients 3.1 to
// 5.3 and the Go client work with it unchanged, and it can join a cluster of real name servers and brokers.
//
//	b, err := broker.Start(ctx, &broker.Options{Dir: "store", NameServers: []string{"127.0.0.1:9876"}})
//	if err != nil {
//		return err
//	}
//	defer b.Shutdown(ctx)
//
// The package has no storage logic. It manages topics and groups (config/topics.json, config/subscriptionGroup.json),
// connected clients, queue locks, waiting pulls, access rules and registration with name servers.
//
// A broker starts the store, the network, the timers and registration, in that order, and stops them in reverse.
// RocketMQ opens the resulting directory as cleanly stopped.
//
// If an offset query fails, the broker closes the connection instead of sending an error. Old clients treat any
// error as "no offset stored" and skip to the end of the queue.
//
// [Options] has fields for the common settings, and [Options.SetProperties] takes all of them under RocketMQ's names.
// [StartMember] runs a broker as one of a group that survives the loss of a machine.
//
// To read the source, begin with the package comment of broker/internal/core.
package broker
