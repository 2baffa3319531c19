package rocketstoretest

import (
	"cmp"
	"time"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// defaultQueues is the number of queues that clients ask for when their first message creates a topic.
const defaultQueues = 4

// With gRPC, open transactions are checked more often than by default, but for as long.
const checkEvery, checkFor = 5 * time.Second, 15 * time.Minute

// Options configure a [Cluster]. The zero value, and nil, mean the defaults below.
type Options struct {
	// Topics are created at the start, with four queues each. Other topics are created by their first message. Name a
	// topic here if its consumer starts before its producer.
	Topics []string
	// NameServerPort is the name server's port. Default: a free one.
	NameServerPort int
	// Broker holds the broker's options; the name server shares their BindAddress and Logger. The defaults differ from
	// those of package broker: the name is "broker-a", the port is a free one, and unless Dir or Store.FS is set, the store
	// is in memory and has small files. For quick retries, set Store.DelayLevels to "1s".
	// With GRPC set to grpcfront.New(), the gRPC port is a free one too, its clients create topics at first use, and
	// open transactions are checked every 5 s.
	Broker broker.Options
}

func (o *Options) withDefaults() Options {
	var d Options
	if o != nil {
		d = *o
	}
	b, store := &d.Broker, &d.Broker.Store
	b.Name = cmp.Or(b.Name, "broker-a")
	b.BindAddress = cmp.Or(b.BindAddress, "127.0.0.1")
	b.Port = cmp.Or(b.Port, -1)
	if b.GRPC != nil {
		b.GRPCPort, b.GRPCAutoTopics = cmp.Or(b.GRPCPort, -1), true
		if c := &store.Checks; c.Every == 0 {
			c.Every, c.Max = checkEvery, cmp.Or(c.Max, int(checkFor/checkEvery))
		}
	}
	if b.Dir != "" || store.FS != nil {
		return d
	}
	store.FS = memfs.New()
	// A segment must hold the largest message, which has 4 MiB by default.
	store.SegmentSize = cmp.Or(store.SegmentSize, (max(int64(store.MaxMessageSize)>>20, 4)+2)<<20)
	store.QueueSegmentSize = cmp.Or(store.QueueSegmentSize, 20<<10)
	store.IndexSlots = cmp.Or(store.IndexSlots, 8<<10)
	store.IndexEntries = cmp.Or(store.IndexEntries, 32<<10)
	return d
}
