package forensics_test

import (
	"context"
	"fmt"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// exampleStore is a store of two commit log files, of which the first has damage in it. Any io/fs.FS will do, such as
// os.DirFS("/data/store") or a zip archive.
func exampleStore() tree {
	first := records(0, 3)
	first[recordSize+4] = 0 // the magic of the second record
	s := newTree()
	s.log(0, 4096, first, blank(4096, 3*recordSize))
	s.log(4096, 4096, record(4096, "hello", "KEYS", "order-1"))
	s.queue("TopicA", 0, 0, 10, unit(0, recordSize), unit(recordSize, recordSize))
	s.put("index/20240101000000000", indexFile([]string{"order-1"}, []int64{4096}))
	return s
}

// mustOpen opens a store that is known to be one.
func mustOpen(s tree) *read.Dir {
	d, err := read.Open(s)
	if err != nil {
		panic(err)
	}
	return d
}

func Example_open() {
	d, err := read.Open(exampleStore())
	if err != nil {
		fmt.Println(err)
		return
	}
	id, err := identify.Run(context.Background(), d)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(id.Line, id.Clean, id.CommitLog.Records, len(id.Findings))
	// Output: 4.x true 3 1
}

func Example_log() {
	d := mustOpen(exampleStore())
	report := func(f finding.Finding) { fmt.Println("finding:", f) }
	for r, err := range d.Log(context.Background(), read.LogRange{}, report) {
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Println(r.File, r.PhysicalOffset, string(r.Body))
	}
	// Output:
	// commitlog/00000000000000000000 0 body
	// finding: error: commitlog/00000000000000000000: offset 101: no record: wrong magic 00a320a7; 101 bytes skipped, the log goes on at 202
	// commitlog/00000000000000000000 202 body
	// commitlog/00000000000000004096 4096 hello
}

func Example_recordAt() {
	r, ok, err := mustOpen(exampleStore()).RecordAt(4096, func(finding.Finding) {})
	fmt.Println(string(r.Body), ok, err)
	// Output: hello true <nil>
}

func Example_byKey() {
	for r, err := range finder.InLog(context.Background(), mustOpen(exampleStore()), finder.Filter{Topic: "TopicA", Key: "order-1"}, finder.Options{}, func(finding.Finding) {}) {
		fmt.Println(r.PhysicalOffset, err)
	}
	// Output: 4096 <nil>
}

func Example_byID() {
	d := mustOpen(exampleStore())
	for r, err := range finder.InLog(context.Background(), d, finder.Filter{ID: "0A00000100002A9F0000000000001000"}, finder.Options{}, func(finding.Finding) {}) {
		fmt.Println(string(r.Body), err)
	}
	// Output: hello <nil>
}

func Example_queues() {
	for u, err := range mustOpen(exampleStore()).Queues(context.Background(), read.QueueFilter{}, func(finding.Finding) {}) {
		fmt.Println(u.Topic, u.QueueID, u.Index, u.PhysicalOffset, u.Size, err)
	}
	// Output:
	// TopicA 0 0 0 101 <nil>
	// TopicA 0 1 101 101 <nil>
}

func Example_indexFiles() {
	for x, err := range indexfile.All(context.Background(), mustOpen(exampleStore()).Tree, func(finding.Finding) {}) {
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Println(x.File, x.Shape.Slots, x.Keys())
		for e, err := range x.Entries() {
			fmt.Println(e.Number, e.PhysicalOffset, err)
		}
	}
	// Output:
	// index/20240101000000000 7 1
	// 1 4096 <nil>
}

func Example_match() {
	d := mustOpen(exampleStore())
	f := finder.Filter{Topic: "TopicA", Key: "order-1"}
	for r, err := range d.Log(context.Background(), read.LogRange{From: 4096}, func(finding.Finding) {}) {
		fmt.Println(finder.Match(d, &f, &r), err)
	}
	// Output: true <nil>
}

func Example_require() {
	err := mustOpen(exampleStore()).Require(read.Sizes{CommitLog: 1 << 30})
	fmt.Println(err)
	// Output: commitlog/00000000000000000000: offset 0: 4096 bytes, 1073741824 asked for
}

func Example_check() {
	for f, err := range checker.Run(context.Background(), mustOpen(exampleStore()), checker.Options{}) {
		if f.Kind == finding.WrongUnit || f.Kind == finding.BadMagic {
			fmt.Println(f.Kind, f.File, f.Offset, err)
		}
	}
	// Output:
	// queue unit does not match its record consumequeue/TopicA/0/00000000000000000000 12 <nil>
	// wrong magic commitlog/00000000000000000000 101 <nil>
}

func Example_explain() {
	x, err := explain.Byte(mustOpen(exampleStore()), "consumequeue/TopicA/0/00000000000000000000", 29)
	fmt.Println(x.What, x.Fields[x.Field].Name, x.Fields[x.Field].Value, err)
	// Output: unit 1 of queue TopicA/0 record size 101 <nil>
}
