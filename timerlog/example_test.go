package timerlog_test

import (
	"fmt"
	"log"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/timerlog"
)

func ExampleWrite() {
	fsys := memfs.New()
	timer := timerlog.Timer{PhysicalOffset: 4096, Size: 300, Out: 1_800_000_060_000}
	err := timerlog.Write(fsys, timerlog.State{
		Now: 1_800_000_000_000, Earliest: timer.Out, End: 1, Newest: timer,
		Waiting: func(yield func(timerlog.Timer, error) bool) { yield(timer, nil) },
	})
	if err != nil {
		log.Fatal(err)
	}
	_, err = timerlog.ScanLog(fsys, func(_ int64, u timerlog.Unit) error {
		fmt.Println("the record at", u.PhysicalOffset, "is due in", u.Delay, "ms")
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: the record at 4096 is due in 60000 ms
}
