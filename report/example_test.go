package report_test

import (
	"context"
	"fmt"
	"log"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/report"
)

// This program does what "storectl serve store --charset gbk" does.
func ExampleNewServer() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	dir, err := inspect.OpenDir("store", nil)
	check(err)
	pages, err := report.NewServer(dir, "store")
	check(err)
	check(pages.DecodeBodies(report.BodyOptions{Charset: "gbk"}))
	listener, err := report.Listen(context.Background(), "127.0.0.1:8810")
	check(err)
	fmt.Println("http://" + listener.Addr().String() + pages.Path())
	check(pages.HTTPServer().Serve(listener))
}
