package remoting

import (
	"net"
	"syscall"
	"unsafe"
)

// socket writes many slices to a TCP connection with one system call.
type socket struct {
	raw     syscall.RawConn
	vectors []syscall.Iovec
	written int
	call    func(fd uintptr) bool // writeVectors, bound once
}

// open reports whether the connection is a plain socket.
func (s *socket) open(nc net.Conn) bool {
	if peeked, ok := nc.(*peekedConn); ok {
		nc = peeked.Conn
	}
	if tcp, ok := nc.(*net.TCPConn); ok && s.raw == nil {
		s.raw, _ = tcp.SyscallConn() // nil after an error
		s.call = s.writeVectors
	}
	return s.raw != nil
}

// write returns how many bytes the kernel has taken without waiting. It stops at an error, and does not report it.
func (s *socket) write(parts [][]byte) int {
	s.vectors, s.written = s.vectors[:0], 0
	var size int
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		if n := len(s.vectors); n == 0 || uintptr(unsafe.Pointer(s.vectors[n-1].Base))+uintptr(size) != uintptr(unsafe.Pointer(&part[0])) {
			s.vectors, size = append(s.vectors, syscall.Iovec{Base: &part[0]}), 0
		} // else the part follows the last one in memory, as the records of a batch do
		size += len(part)
		s.vectors[len(s.vectors)-1].SetLen(size)
	}
	_ = s.raw.Write(s.call)
	clear(s.vectors)
	return s.written
}

// maxVectors is the kernel's limit for one call.
const maxVectors = 1024

func (s *socket) writeVectors(fd uintptr) (done bool) {
	for rest := s.vectors; len(rest) > 0; {
		count, want := min(len(rest), maxVectors), 0
		for _, v := range rest[:count] {
			want += int(v.Len)
		}
		n, _, errno := syscall.Syscall(syscall.SYS_WRITEV, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(count))
		if errno != 0 {
			break
		}
		s.written += int(n)
		if int(n) < want {
			break
		}
		rest = rest[count:]
	}
	return true
}
