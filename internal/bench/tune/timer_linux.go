package tune

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer sleeps more exactly than time.Sleep, which an idle process rounds up to a millisecond. Spinning or nanosleep would
// take one of Go's processors from the store, so it waits for a timerfd in Go's poller.
type Timer struct {
	fd   int
	file *os.File // nil if the system has no timerfd
	buf  [8]byte
}

// shortestSleep keeps a high rate from spending its time on waking up.
const shortestSleep = 50 * time.Microsecond

// NewTimer returns a timer for one goroutine at a time.
func NewTimer() *Timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return &Timer{}
	}
	return &Timer{fd: fd, file: os.NewFile(uintptr(fd), "timerfd")}
}

// Sleep waits for about d.
func (t *Timer) Sleep(d time.Duration) {
	d = max(d, shortestSleep)
	// A busy process rarely polls, but it checks deadlines whenever it switches goroutines.
	if t.file == nil || t.file.SetReadDeadline(time.Now().Add(d+shortestSleep)) != nil ||
		unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil) != nil {
		time.Sleep(d)
		return
	}
	_, _ = t.file.Read(t.buf[:]) // the deadline is as good as the timer
}

// Close releases the timer.
func (t *Timer) Close() { _ = t.file.Close() } // nothing was written
