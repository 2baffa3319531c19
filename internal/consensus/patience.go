package consensus

import (
	"net"
	"time"
)

const (
	// slowestLink is the least rate, in bytes a second, that counts as progress.
	slowestLink = 16 << 10
	// maxBuffered is how many bytes the network may have taken from the sender without delivering them yet.
	maxBuffered = 8 << 20
)

// patientConn is a connection for calls of any size. A call times out only if its bytes stop moving. One goroutine uses
// it at a time.
type patientConn struct {
	net.Conn
	unanswered int // bytes written since the last read
}

func newPatientConn(conn net.Conn) *patientConn {
	limitStall(conn, callTimeout)
	return &patientConn{Conn: conn}
}

// renew allows for an answer, and for the bytes that are still on their way.
func (c *patientConn) renew() error {
	return c.SetDeadline(time.Now().Add(callTimeout + time.Duration(min(c.unanswered, maxBuffered))*time.Second/slowestLink))
}

func (c *patientConn) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		part := b[written:min(len(b), written+fullEntry)]
		c.unanswered += len(part)
		if err := c.renew(); err != nil {
			return written, err
		}
		n, err = c.Conn.Write(part)
	}
	return written, err
}

func (c *patientConn) Read(b []byte) (int, error) {
	if err := c.renew(); err != nil {
		return 0, err
	}
	c.unanswered = 0
	return c.Conn.Read(b)
}
