package bench

import (
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
)

// family is a case before its parameters have values. Its variants are compared with each other.
type family struct {
	kind string // the short name, for --case
	// name holds the parameters that are part of each variant's name, with the lists of the full table. The first value is the default.
	// The key "size" stands for the parameter body.
	name   string
	more   string // further parameters; they are part of a name only if the user gives a list
	option string // what it measures
	// segments is how many segments it has on the disk at most. It is 0 for a log that grows as long as the case runs.
	segments int64
	open     opener
}

// families returns all cases in the order of the full table.
func families() []family {
	const (
		log     = "segment-size=1GiB/prealloc=on"
		file    = "segment-size=64MiB"
		traffic = "queues=64/keys=1/"
		limit   = "none (bare disk)"
	)
	all := []family{
		{"put", "store/op=put/sync=group,interval/body=1024/writers=1,16,256", traffic + "write=auto/" + log, "Sync", 0, openPuts},
		{"transaction", "store/op=transaction/line=3.1/sync=interval/body=1024", "writers=1/" + traffic + "write=auto/" + log, "Transactions", 0, openTransactions},
		{"query", "store/op=query/body=1024", "writers=1/" + traffic + file, "IndexSlots", 2, openQueries},
	}
	for trust, name := range []string{"crc=on/decode=on", "crc=off/decode=on", "crc=off/decode=off"} {
		all = append(all, family{"get", "store/op=get/" + name + "/body=1024", "writers=1/" + traffic + file, "GetRequest.Trust", 2, gets(commitlog.Trust(trust))})
	}
	all = append(all,
		family{"append", "append/write=pwrite,mapped,staged/sync=group,interval/body=1024/writers=1", log, "Write", 0, onFiles(openLog)},
		family{"sync", "sync/write=pwrite,mapped/pages=1,16,256", file + "/prealloc=on", "Write", keptSegments + 2, onFiles(openSync)},
	)
	for _, how := range []string{"mapped", "pread"} {
		for _, r := range [][3]string{{"tail", "hot", "1024"}, {"scan", "hot", "65536"}, {"scan", "cold", "65536"}, {"random", "hot", "1024"}, {"random", "cold", "1024"}} {
			name := fmt.Sprintf("read/how=%s/order=%s/cache=%s", how, r[0], r[1])
			all = append(all, family{"read", name, "body=" + r[2] + "/" + file, limit, 1, reads(how, r[0], r[1])})
		}
	}
	for _, stop := range []string{"clean", "checkpointed", "unclean", "rebuild"} {
		all = append(all, family{"recovery", "recovery/stop=" + stop, "body=1024/queues=4/keys=1/" + file, "CheckpointEvery", 2, recovers(stop)})
	}
	all = append(all, family{"device", "device/how=append/prealloc=on,off/body=1024/writers=1,16,256", "write=auto/" + file, "Sparse", 1, onFiles(openDevice)})
	for _, d := range [][3]string{
		{"direct", "syncwrite", "4096,65536"},
		{"direct", "write", "1048576"},
		{"direct", "read", "1048576"},
		{"direct", "randread", "4096"},
		{"aio", "randread", "4096/iodepth=32"},
		{"aio", "randwrite", "4096/iodepth=32"},
		{"aio", "read", "131072/iodepth=32"},
		{"aio", "write", "131072/iodepth=32"},
	} {
		all = append(all, family{"device", fmt.Sprintf("device/how=%s/op=%s/size=%s", d[0], d[1], d[2]), file, limit, 1, direct(d[1])})
	}
	return all
}
