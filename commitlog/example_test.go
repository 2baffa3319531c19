package commitlog_test

import (
	"context"
	"fmt"
	"log"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func Example() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	l, err := commitlog.Open(memfs.New(), &commitlog.Options{SegmentSize: 4096})
	check(err)
	l.Start()

	var offsets commitlog.Counter // a store passes the message's consume queue instead
	for _, size := range []int{1000, 2000, 1000} {
		record, err := commitlog.AppendMessage(nil, &message.Message{Topic: "Orders", Body: make([]byte, size)}, dialect.V49(), 0)
		check(err)
		record, err = commitlog.Protect(record, 0)
		check(err)
		_, err = l.Append(context.Background(), record, &offsets, true)
		check(err)
	}
	for r, err := range l.Records(0) { // the third record did not fit into the first segment
		check(err)
		fmt.Println("message", r.QueueOffset, "has", r.Size, "bytes at", r.PhysicalOffset)
	}
	check(l.Close())
	// Output:
	// message 0 has 1111 bytes at 0
	// message 1 has 2111 bytes at 1111
	// message 2 has 1111 bytes at 4096
}
