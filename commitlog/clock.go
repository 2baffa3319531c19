package commitlog

import "time"

// clock reads the wall clock once per millisecond, and otherwise the monotonic clock, which costs half as much. It follows
// a change of the system time within a millisecond. The zero value is ready to use.
type clock struct {
	read   time.Time     // just before the system's clock was read
	millis int64         // since 1970
	rest   time.Duration // time left in that millisecond
}

func (c *clock) now() int64 {
	if d := time.Since(c.read); d < 0 || d >= c.rest {
		// Use two calls: time.Now reads the wall clock first and may be preempted before it reads the monotonic one.
		c.read = time.Now()
		now := time.Now()
		c.millis = now.UnixMilli()
		c.rest = time.Millisecond - time.Duration(now.Nanosecond())%time.Millisecond
	}
	return c.millis
}
