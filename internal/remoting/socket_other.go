//go:build !linux

package remoting

import "net"

// socket is never open here, so all frames go through the outbox.
type socket struct{}

func (*socket) open(net.Conn) bool { return false }
func (*socket) write([][]byte) int { return 0 }
