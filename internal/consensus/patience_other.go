//go:build !linux

package consensus

import (
	"net"
	"time"
)

// limitStall leaves a stalled connection to its deadlines.
func limitStall(net.Conn, time.Duration) {}
