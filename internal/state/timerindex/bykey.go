package timerindex

import (
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
)

// name is how RocketMQ's records tell timers apart.
type name struct {
	topic, key string
	out, body  int64
}

func nameOf(t *Timer) name { return name{string(t.Topic), string(t.Key), OutOf(t.Due), t.body} }

// orders collects the records that end timers by name, so that one search of the index serves them all.
type orders struct {
	byName   map[name]order
	hashes   map[[2]int64]bool // the second and the hash of each name; they spare reading most other records
	from, to int64             // range of the due times
}

type order struct {
	at     int64 // queue offset of the latest such record; it ends those before it
	recall int64 // physical offset of the latest recall, or 0
}

func (o *orders) add(t *Timer, at, physical int64) {
	if len(t.Key) == 0 {
		return
	}
	if o.byName == nil {
		*o = orders{byName: map[name]order{}, hashes: map[[2]int64]bool{}, from: Never}
	}
	n := nameOf(t)
	if !t.Recall {
		physical = 0
	}
	o.byName[n], o.hashes[[2]int64{n.out, newEntry(at, t).hash()}] = order{at, physical}, true
	o.from, o.to = min(o.from, n.out+1), max(o.to, n.out+second)
}

// eachNamed calls f for the waiting timers that the orders name.
func (x *Index) eachNamed(src state.Source, o *orders, f func(at int64, t *Timer, by order)) error {
	if o.byName == nil {
		return nil
	}
	for at, e := range x.dueWithin(o.from, o.to) {
		if !o.hashes[[2]int64{OutOf(e.due()), e.hash()}] {
			continue
		}
		t, ok, err := timerAt(src, at)
		if err != nil {
			return err
		}
		n := nameOf(&t)
		by, named := o.byName[n]
		n.body = anyBody
		recall, recalled := o.byName[n]
		ordered := named || recalled
		if ok && ordered {
			f(at, &t, order{max(by.at, recall.at), recall.recall})
		}
	}
	return nil
}

// carryOut ends the timers that were recalled, or rolled by RocketMQ.
func (x *Index) carryOut(src state.Source) error {
	err := x.eachNamed(src, &x.orders, func(at int64, t *Timer, by order) {
		switch {
		case at < by.at:
			x.End(at)
		case t.rolledPast(by.recall):
			x.End(at)
			x.unlisted = append(x.unlisted, at)
		}
	})
	if err == nil {
		x.orders = orders{}
	}
	return err
}

// Unlisted returns, once, the ended timers that lie after their recall in the log. They need a done list, because they would wait
// again after retention has deleted the recall.
func (x *Index) Unlisted() (list []int64) {
	list, x.unlisted = x.unlisted, nil
	return list
}

// FindCopy returns the queue offset of the waiting copy that RocketMQ has rolled of a timer, or -1.
func (x *Index) FindCopy(src state.Source, of *Timer) (found int64, err error) {
	var o orders
	o.add(of, 0, 0)
	found = -1
	err = x.eachNamed(src, &o, func(at int64, t *Timer, _ order) {
		if t.rolledByRocketMQ() {
			found = at
		}
	})
	return found, err
}

// maxOrders limits the memory of [Index.EndDelivered].
const maxOrders = 1 << 17

// EndDelivered ends the timers whose delivered copies are among some records, and adds them to [Index.Unlisted].
func (x *Index) EndDelivered(src state.Source, copies iter.Seq[*commitlog.Record]) error {
	var o orders
	flush := func() error {
		defer func() { o = orders{} }()
		return x.eachNamed(src, &o, func(at int64, _ *Timer, _ order) {
			x.End(at)
			x.unlisted = append(x.unlisted, at)
		})
	}
	for r := range copies {
		if t, ok := Delivered(r); ok {
			o.add(&t, 0, 0)
		}
		if len(o.byName) < maxOrders {
			continue
		}
		if err := flush(); err != nil {
			return err
		}
	}
	return flush()
}
