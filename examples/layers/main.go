// Command layers keeps a store with the format packages alone, without rocketstore.Store. engine.go is the part to copy.
//
// For each sale it prepares a payment, stores an order, and commits the payment. After a crash it commits the open payments
// that have an order, and rolls back the others.
//
//	go run ./examples/layers -kill /tmp/layers
//	go run ./examples/layers /tmp/layers
//	go run ./storectl check /tmp/layers
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func main() {
	sales := flag.Int("sales", 3, "how many sales to begin")
	kill := flag.Bool("kill", false, "then kill the process in the middle of one more")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: layers [-sales N] [-kill] DIR")
	}
	fsys, err := mappedfile.OpenDir(flag.Arg(0), nil)
	if err == nil {
		err = run(context.Background(), fsys, os.Stdout, *sales, *kill)
	}
	if err != nil {
		log.Fatal(err)
	}
}

type shop struct {
	*engine
	out io.Writer
}

func run(ctx context.Context, fsys mappedfile.FS, out io.Writer, sales int, kill bool) (err error) {
	e, err := open(ctx, fsys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.stop(ctx)) }()
	if report := e.session.Report(); report.Unclean {
		fmt.Fprintln(out, "recovered", report.Records, "records")
	}
	s := shop{e, out}
	if err := declare(fsys, "Orders", "Payments"); err != nil {
		return err
	}
	err = s.endPayments(ctx)
	for i := 1; i <= sales && err == nil; i++ {
		if err = s.beginSale(ctx); err == nil {
			err = s.endPayments(ctx)
		}
		if err == nil && i%20 == 0 {
			err = e.session.Checkpoint(ctx)
		}
	}
	if err != nil {
		return err
	}
	if kill {
		return s.dieInSale(ctx)
	}
	payments, err := e.read("Payments", 0)
	fmt.Fprintln(out, len(payments), "payments in the queue")
	return err
}

// beginSale prepares a payment and stores its order. Every fifth customer leaves without ordering.
func (s shop) beginSale(ctx context.Context) error {
	key := fmt.Sprint("sale-", s.Tx.States.Next())
	group, err := message.NewProperties(message.PropertyProducerGroup, "shop")
	payment := &message.Message{Topic: "Payments", Body: []byte(key), SysFlag: message.FlagPrepared, Properties: group}
	order := &message.Message{Topic: "Orders", Body: []byte(key)}
	if err := errors.Join(err, payment.SetKeys(key), order.SetKeys(key)); err != nil {
		return err
	}
	if number, err := s.put(ctx, payment); err != nil || number%5 == 4 {
		return err
	}
	if _, err := s.put(ctx, order); err != nil {
		return err
	}
	fmt.Fprintln(s.out, "ordered", key)
	return nil
}

// endPayments ends all open transactions. A broker would ask their producers.
func (s shop) endPayments(ctx context.Context) error {
	for row, err := range s.Tx.States.All(0) {
		if err != nil {
			return err
		}
		payment, err := s.messageAt(row.CommitOffset)
		if err != nil {
			return err
		}
		order, err := s.find("Orders", string(payment.Body))
		if err != nil {
			return err
		}
		if err := s.end(ctx, row.Number, order != nil); err != nil {
			return err
		}
		if order != nil {
			fmt.Fprintf(s.out, "committed %s\n", payment.Body)
		} else {
			fmt.Fprintf(s.out, "rolled back %s\n", payment.Body)
		}
	}
	return nil
}

func (s shop) dieInSale(ctx context.Context) error {
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	if err := s.beginSale(ctx); err != nil {
		return err
	}
	if err := self.Kill(); err != nil {
		return err
	}
	select {}
}

// declare adds topics to config/topics.json. The engine does not need that file, but RocketMQ serves only the topics in it.
func declare(fsys mappedfile.FS, names ...string) error {
	topics := &config.Topics{Line: "3.1"}
	if _, err := config.Load(fsys, topics); err != nil {
		return err
	}
	for _, name := range names {
		topic := config.NewTopic(name)
		topic.ReadQueues, topic.WriteQueues = 1, 1
		topics.Table.Set(name, topic)
	}
	return config.Save(fsys, topics)
}
