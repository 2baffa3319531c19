package workqueue_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func ExampleOpen() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true})
	check(err)
	_, err = store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("soup")})
	check(err)

	q, err := workqueue.Open(store, "Orders", "kitchen", &workqueue.Options{Invisible: time.Minute, MaxAttempts: 5})
	check(err)
	for job, err := range q.Jobs(ctx) {
		check(err)
		fmt.Printf("%s, attempt %d\n", job.Message.Body, job.Attempt)
		if job.Attempt == 2 {
			check(job.Ack(ctx))
			break
		}
		check(job.Retry(ctx, 10*time.Millisecond))
	}
	check(q.Close(ctx))
	check(store.Close(ctx))
	// Output:
	// soup, attempt 1
	// soup, attempt 2
}
