// Package namesrv is a name server: brokers register with it, and clients ask it for the brokers of a topic. It works with
// real RocketMQ brokers and clients of the lines 3.1 to 5.3 and with the Go client.
//
//	s, err := namesrv.New(nil)
//	if err != nil {
//		return err
//	}
//	return s.Serve(ctx, listener)
//
// A [Server] keeps three tables in memory, under one lock: topics (the queues of a topic by broker), brokers (the cluster
// of a broker name, and its addresses by id), and live brokers (by address: last report, data version, connection, filter servers).
// After a restart the brokers' next reports fill them again. Only the key-value configuration is on disk, as one JSON file
// that is replaced at each change (namesrv/kvConfig.json in [Options.Home]); its previous content stays in a .bak file.
//
// A broker disappears from the tables when it unregisters, when the connection of its latest report ends, or when it has
// not reported for [Options.BrokerTimeout]. Several name servers do not talk to each other; brokers report to all of them.
//
// After each operation the tables are consistent: each entry of a topic has its broker, and each broker address has its
// live entry.
package namesrv
