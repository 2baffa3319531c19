package day_test

import (
	"time"

	"github.com/stretchr/testify/require"
)

// An event happens to the programs of some kinds. It begins with an empty store, and its services are stopped after it.
type event struct {
	name  string
	kinds kind
	run   func(*day)
}

var events = []event{
	{"SIGTERM under load", anyKind, stopUnderLoad},
	{"SIGTERM with one job still open", worker, stopWithAnOpenJob},
	{"slow handlers", anyKind, handleSlowly},
	{"a reset while idle", grouped, resetWhileIdle},
	{"a reset with a message in hand", inProcess, resetInHand},
	{"a skip with a message in hand", inProcess, skipInHand},
	{"a deletion with a message in hand", inProcess, deleteInHand},
	{"a pause", grouped, pause},
	{"an outage longer than retention", anyKind, outlastRetention},
	{"a trim during an outage", anyKind, trimDuringOutage},
	{"a restart with other options", anyKind, changeOptions},
	{"a second process", anyKind, deploy},
}

// The errors that a program may meet in some events.
const (
	expired = "receipt has expired"
	gap     = "is before the start of the queue"
	deleted = "the consumer group was deleted"
)

// span returns the numbers of the messages from one up to, but without, another.
func span(from, to int) (numbers []int) {
	for n := from; n < to; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

func stopUnderLoad(d *day) {
	busy := settings{Workers: 4, Takes: 2 * time.Millisecond}
	for round := range 5 {
		s := d.start(busy)
		s.do("put 40")
		d.await(40*round + 15)
		s.stop()
	}
	d.start(busy)
	d.expect(span(0, 200))
}

// stopWithAnOpenJob keeps the group's offset at the first job, so only records can tell that the others are finished.
func stopWithAnOpenJob(d *day) {
	s := d.start(settings{Workers: 2, HoldAt: 1})
	s.do("put 100")
	d.await(100)
	s.stop()
	d.start(settings{})
	d.expect(span(0, 100))
}

// handleSlowly gives a job five seconds of the store's clock. Ten such jobs outlast one invisible time.
func handleSlowly(d *day) {
	slow := settings{Takes: 5 * time.Second}
	if !d.simulated {
		slow = settings{Takes: 500 * time.Millisecond, Speed: 10}
	}
	s := d.start(settings{Off: true})
	s.do("put 10")
	s.stop()
	d.start(slow)
	d.await(10)
	time.Sleep(slow.Takes)
	d.expect(span(0, 10))
}

func resetWhileIdle(d *day) {
	s := d.start(settings{})
	s.do("put 20")
	d.expect(span(0, 20))
	s.do("rewind")
	if d.program.kind == client { // its pull waits at the broker, and the next one follows the reset
		s.stop()
		d.start(settings{})
	}
	d.expect(span(0, 20), span(0, 20))
}

// inHand runs a command while the handler has the tenth of twenty messages.
func (d *day) inHand(command string) *process {
	s := d.start(settings{HoldAt: 10})
	s.do("put 20")
	d.await(10)
	d.allow(expired)
	s.do(command)
	s.do("release")
	return s
}

func resetInHand(d *day) {
	d.inHand("rewind")
	d.expect(span(0, 10), span(0, 20))
}

func skipInHand(d *day) {
	s := d.inHand("skip")
	d.expect(span(0, 10))
	s.stop()
	d.start(settings{}).do("put 5")
	d.expect(span(0, 10), span(20, 25))
}

func deleteInHand(d *day) {
	d.allow(deleted)
	s := d.inHand("delete")
	d.expect(span(0, 10))
	require.Zero(d, s.do("topics"), "the deleted group has an offset")
}

func pause(d *day) {
	s := d.start(settings{})
	s.do("put 5")
	d.expect(span(0, 5))
	d.allow("subscription group no permission") // a client learns of the pause by a refusal
	s.do("pause")
	s.do("put 5")
	d.expect(span(0, 5))
	s.stop()
	s = d.start(settings{})
	d.expect(span(0, 5))
	s.do("resume")
	d.expect(span(0, 10))
}

// afterOutage lets the program handle five messages, and puts ten more while it is off. lose deletes those. The program must then
// get the later ones, although it stops at each error. With keepsJobs, a worker must get all.
func (d *day) afterOutage(keepsJobs bool, lose func(*process) *process) {
	s := d.start(settings{})
	s.do("put 5")
	d.expect(span(0, 5))
	s.stop()
	s = d.start(settings{Off: true})
	s.do("put 10")
	s = lose(s)
	s.do("put 5")
	s.stop()

	later := span(15, 20)
	if keepsJobs && d.program.kind == worker {
		later = span(5, 20)
	}
	d.allow(gap)
	s = d.start(settings{})
	d.expect(span(0, 5), later)
	s.stop()
	d.start(settings{})
	d.expect(span(0, 5), later)
	if d.program.kind&(cursor|plain) != 0 {
		require.Len(d, d.errors(), 1, "the reader is told once")
	}
}

func outlastRetention(d *day) {
	d.afterOutage(true, func(s *process) *process {
		s.do("fill")
		s.stop()
		d.ahead += 2 * maxAge
		s = d.start(settings{Off: true})
		s.do("fill")
		s.do("expire")
		return s
	})
}

func trimDuringOutage(d *day) {
	d.afterOutage(false, func(s *process) *process {
		s.do("trim 15")
		return s
	})
}

func changeOptions(d *day) {
	for round, other := range []bool{false, true, false} {
		s := d.start(settings{Other: other, Takes: time.Millisecond})
		s.do("put 20")
		d.await(20*round + 10)
		s.stop()
	}
	d.start(settings{})
	d.expect(span(0, 60))
}

// deploy starts the new process while the old one still works.
func deploy(d *day) {
	old := d.start(settings{HoldAt: 10, Takes: time.Millisecond})
	old.do("put 40")
	d.await(10)
	next := d.launch(settings{From: 10})
	d.expectSeen(span(0, 10))
	old.stop()
	next.answer()
	d.expect(span(0, 40))
}
