// Package consumer receives messages from rocketstore brokers and from RocketMQ brokers from 3.1 to 5.x.
//
//	c, err := consumer.Start(ctx, &consumer.Options{
//		Group: "billing", NameServers: []string{"127.0.0.1:9876"}, Topics: map[string]string{"Orders": "*"},
//	})
//	if err != nil {
//		return err
//	}
//	defer c.Close(context.Background())
//	for m, err := range c.Messages(ctx) {
//		if err != nil {
//			log.Print(err)
//			continue
//		}
//		fmt.Printf("%s\n", m.Body)
//	}
//
// A [Consumer] shares the queues of its topics with the other members of its group. It passes messages to a [Listener],
// concurrently or in queue order, or yields them from [Consumer.Messages]. Failed messages are retried later and finally
// go to the group's dead letter queue. Offsets are stored on the broker every few seconds, or in a local file in
// broadcast mode.
//
// A [Puller] reads explicitly assigned queues and can seek in them.
//
// # Guarantees
//
// Delivery is at least once. A message may be repeated after a crash, a rebalance or a lost send-back response. The
// stored offset passes only messages that were consumed, sent back or filtered out. A failed message that no broker takes
// back is retried by its consumer. A new group starts at the oldest message. A broker error is never mistaken for a
// missing offset, so a restarting broker causes no skips.
//
// No listener can get a message whose body is damaged or cannot be decompressed. It goes to the dead letter queue. If there
// is none, as in a Puller or a broadcast, or if brokers reject the message, the consumer logs an error and passes it.
//
// A group may include Java and Go RocketMQ clients, because the sorting and the strategies match Java's.
//
// # Goroutines
//
// A consumer runs one goroutine per queue (up to three if it is orderly), the workers, and loops for rebalancing, offsets,
// and locks or timeouts. [Consumer.Close] stops them all.
package consumer
