// Package producer sends messages to rocketstore brokers and to RocketMQ brokers from 3.1 to 5.x.
//
//	p, err := producer.New(&producer.Options{Group: "shop", NameServers: []string{"127.0.0.1:9876"}})
//	if err != nil {
//		return err
//	}
//	if err := p.Start(ctx); err != nil {
//		return err
//	}
//	defer p.Shutdown(ctx)
//	result, err := p.Send(ctx, &message.Message{Topic: "Orders", Body: []byte("order 42")})
//
// # Ways to send
//
// [Producer.Send] waits for the broker and tries other brokers after a failure, within one time budget. [Producer.Async]
// returns at once and reports to a callback. [Producer.Oneway] gets no response, so use it only for messages that may be
// lost. The variants ending in To and Select use one chosen queue and never fail over.
// [Producer.AsyncInOrder] keeps later sends from overtaking.
//
// [Producer.SendBatch] stores many messages in one request. [Producer.SendInTransaction] hides a message until a local
// transaction commits. [Producer.Request] waits for a consumer's reply.
//
// # Gathering
//
// Sends that wait for the same queue travel as one batch, unless Options.NoGathering is set. No timer is involved, so a lone
// send leaves at once. Each message keeps its own result, ids, hooks, timeout and place in its queue. If a broker has certainly
// not stored a batch, its messages go again singly. For our broker, one batch may serve many queues of a topic.
// The page docs/operate/clients.md has the details.
//
// # Guarantees
//
// Synchronous sends from one goroutine to one queue keep their order. [ByKey] maps each key to one queue. Keys move when
// the number of queues changes, unless the name servers have an order configuration for the topic.
//
// The producer never modifies a message. If a response is lost, a retry may store the message twice; both copies have the
// same unique id. A nil error means that the broker has met its configured durability. If it has stored the message
// without that, the send returns its [Result] and [ErrUnconfirmed], and is not repeated. A [*SendError] lists the tries and
// wraps a sentinel error or a [*network.BrokerError].
//
// When a broker with slaves loses its master, the producer watches the name servers for a successor for ten seconds.
// During that time, a send that has no other broker waits within its budget.
//
// Every wait is bounded. [ErrTooManyRequests] means that too many sends are in flight: slow down, batch, or raise the
// limit.
//
// # Operation
//
// Keep bodies and batches below 1 MB, time budgets below 10 s, and tries between three and five. Raise size limits on the
// producer and the broker together. Useful alerts from [Producer.Stats] and [Producer.Probe] are: p99 latency above 500
// ms, more than 0.1% failed sends, more than 1000 sends in flight, and a round trip above 100 ms.
//
// Options.Logger logs sends at debug level, and ClientOptions.Logger logs network events. These log messages are stable:
// "send result", "no permit for an async send", "no permit for a oneway send" and "bad send response".
package producer
