package bench

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// aioRequest is the kernel's struct iocb.
type aioRequest struct {
	slot   uint64 // returned in the event
	_      [2]uint32
	opcode uint16
	_      int16
	fd     uint32
	buffer uint64
	length uint64
	offset int64
	_      [2]uint64
}

// aioEvent is the kernel's struct io_event.
type aioEvent struct {
	slot   uint64
	_      uint64
	result int64 // bytes, or a negative errno
	_      int64
}

// aioSlot is the place of one request in flight.
type aioSlot struct {
	request aioRequest
	list    [1]*aioRequest // what io_submit takes
	buffer  []byte         // keeps the collector away while the kernel uses it
	sent    time.Duration
}

// aioQueue keeps requests in flight from one goroutine, with the native AIO of Linux, as fio's engine libaio does.
//
// A goroutine for each request would be simpler. But a goroutine in pread keeps its processor until the runtime takes it back,
// so few requests are really in flight: on two cores, 32 goroutines reached less than half of fio's rate.
type aioQueue struct {
	context uintptr
	file    *os.File
	slots   []aioSlot
	events  []aioEvent
	next    nextRequest
}

// openAIO returns a run that keeps depth reads or writes in flight. Its Close leaves the file open.
func openAIO(f *os.File, write bool, depth int, next nextRequest) (*Run, error) {
	const readCode, writeCode = 0, 1
	q := &aioQueue{file: f, slots: make([]aioSlot, depth), events: make([]aioEvent, depth), next: next}
	_, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(depth), uintptr(unsafe.Pointer(&q.context)), 0)
	if errors.Is(errno, unix.EAGAIN) {
		return nil, refusal(fmt.Sprintf("the kernel has no room for %d more O_DIRECT requests in flight; raise fs.aio-max-nr", depth))
	}
	if errno != 0 {
		return nil, refusal(fmt.Sprintf("O_DIRECT requests in flight need native AIO, which the kernel or a filter of system calls refuses: io_setup: %v", errno))
	}
	for i := range q.slots {
		s := &q.slots[i]
		s.request = aioRequest{slot: uint64(i), opcode: readCode, fd: uint32(f.Fd())}
		if write {
			s.request.opcode = writeCode
		}
		s.list[0] = &s.request
	}
	return &Run{Step: q.step, stream: q.stream, Close: q.close}, nil
}

// step runs one request alone.
func (q *aioQueue) step(int) error {
	left := 1
	return q.stream(func() bool { left--; return left >= 0 }, func(time.Duration) {})
}

// stream fills all slots, and refills each when its request ends. After more has returned false, it waits for the rest.
func (q *aioQueue) stream(more func() bool, done func(time.Duration)) error {
	start, inFlight, open := time.Now(), 0, true
	fill := func(slot int) error {
		open = open && more()
		if !open {
			return nil
		}
		inFlight++
		return q.submit(slot, start)
	}
	for slot := range q.slots {
		if err := fill(slot); err != nil {
			return err
		}
	}
	for inFlight > 0 {
		events, err := q.wait()
		if err != nil {
			return err
		}
		now := time.Since(start)
		for _, e := range events {
			s := &q.slots[e.slot]
			if err := q.check(s, e.result); err != nil {
				return err
			}
			inFlight--
			done(now - s.sent)
			if err := fill(int(e.slot)); err != nil {
				return err
			}
		}
	}
	return nil
}

// submit sends one request. In a batch, the kernel would merge adjacent requests, and the device would see fewer.
func (q *aioQueue) submit(slot int, start time.Time) error {
	s := &q.slots[slot]
	s.buffer, s.request.offset = q.next(slot)
	s.request.buffer, s.request.length = uint64(uintptr(unsafe.Pointer(&s.buffer[0]))), uint64(len(s.buffer))
	s.sent = time.Since(start)
	_, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, q.context, 1, uintptr(unsafe.Pointer(&s.list)))
	if errno != 0 {
		return fmt.Errorf("%s: offset %d: io_submit: %w", q.file.Name(), s.request.offset, errno)
	}
	return nil
}

// wait returns the requests that have ended, at least one.
func (q *aioQueue) wait() ([]aioEvent, error) {
	for {
		n, _, errno := unix.Syscall6(unix.SYS_IO_GETEVENTS, q.context, 1, uintptr(len(q.events)), uintptr(unsafe.Pointer(&q.events[0])), 0, 0)
		if errno == 0 {
			return q.events[:n], nil
		}
		if !errors.Is(errno, unix.EINTR) {
			return nil, fmt.Errorf("%s: io_getevents: %w", q.file.Name(), errno)
		}
	}
}

func (q *aioQueue) check(s *aioSlot, result int64) error {
	switch {
	case result < 0:
		return fmt.Errorf("%s: offset %d: %w", q.file.Name(), s.request.offset, unix.Errno(-result))
	case result != int64(len(s.buffer)):
		return fmt.Errorf("%s: offset %d: the device moved %d of %d bytes", q.file.Name(), s.request.offset, result, len(s.buffer))
	}
	return nil
}

// close waits for the requests that an error has left in flight.
func (q *aioQueue) close() error {
	_, _, errno := unix.Syscall(unix.SYS_IO_DESTROY, q.context, 0, 0)
	runtime.KeepAlive(q)
	if errno != 0 {
		return fmt.Errorf("%s: io_destroy: %w", q.file.Name(), errno)
	}
	return nil
}
