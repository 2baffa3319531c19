// Package replica keeps a live copy of a store, using RocketMQ's master-slave protocol.
//
// [Copy] follows a running broker, RocketMQ's or this module's. It copies the log, topics, groups and offsets, and
// reconnects after a break:
//
//	c := &replica.Copy{Master: "127.0.0.1:10911", Dir: "backup"}
//	err := c.Run(ctx)
//
// [Feed] and [Follow] copy only the log, between two open stores, over any connection:
//
//	go replica.Feed(ctx, master, oneEnd, nil)
//	err := replica.Follow(ctx, backup, otherEnd, nil)
//
// A follower checks each record before it stores it, and acknowledges only synced bytes. It never overwrites its log:
// if the master's log differs, it stops with a [*DivergedError]. To continue, cut the copy after the last common record
// with [rocketstore.Store.Truncate].
//
// The protocol has no authentication and no encryption. Every peer of Feed can read all messages. A rocketstore broker
// can wrap it in TLS; see [Copy].Protection.
package replica
