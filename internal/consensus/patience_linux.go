package consensus

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitStall makes the kernel end a connection whose other side confirms no byte for some time. If that fails, the
// connection's deadlines still hold.
func limitStall(conn net.Conn, limit time.Duration) {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }: // TLS
		limitStall(c.NetConn(), limit)
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
			})
		}
	}
}
