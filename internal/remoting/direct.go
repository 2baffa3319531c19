package remoting

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"
)

// direct is the state of writes that bypass the outbox.
type direct struct {
	mu     sync.Mutex // held during such a write, which never waits for the peer
	socket socket
	header []byte
	parts  [][]byte
}

// errTorn ends a connection whose peer has only the start of a frame.
var errTorn = errors.New("the rest of a response could not be read")

// RespondFrom is [Conn.Respond] for a response whose body is the parts, one after the other. It passes them straight to the
// socket, and copies only what that does not take at once. So the parts may be mapped files, and are free when it returns.
//
// It sends nothing and returns false unless the connection is a plain socket on Linux, and no earlier frame is waiting.
func (c *Conn) RespondFrom(req, resp *Command, parts [][]byte) (sent bool) {
	d := &c.direct
	d.mu.Lock()
	defer d.mu.Unlock()
	if req.IsOneway() || !d.socket.open(c.nc) {
		return false
	}
	size, err := d.frame(req, resp, parts)
	defer clear(d.parts)
	if err != nil || !c.out.claim(size) {
		return false
	}
	err = errTorn // if reading a part panics, or it changes meanwhile
	defer func() {
		if err != nil {
			c.shut(fmt.Errorf("%w: %w", ErrClosed, err))
		}
	}()
	n := 0
	if c.nc.SetWriteDeadline(time.Now().Add(c.opts.WriteTimeout)) == nil {
		n = d.socket.write(d.parts) // the writer meets any error again, and handles it
	}
	c.out.took(n)
	c.src.touch()
	if rest, whole := unwritten(d.parts, n, size); whole {
		c.out.unclaim(rest)
		err = nil
	}
	return true
}

// frame sets d.parts to the whole frame of a response, and returns its size.
func (d *direct) frame(req, resp *Command, parts [][]byte) (size int, err error) {
	r := responseTo(req, resp)
	r.Body = nil
	d.header, err = AppendFrame(d.header[:0], &r)
	d.parts = append(append(d.parts[:0], d.header), parts...)
	for _, part := range d.parts {
		size += len(part)
	}
	if err != nil || size > MaxFrame {
		return 0, errors.Join(err, ErrFrame)
	}
	binary.BigEndian.PutUint32(d.header, uint32(size-4))
	return size, nil
}

// unwritten returns a copy of the parts without their first n bytes. It returns false if a part changes meanwhile, as a mapped
// file does that is cut and restored.
func unwritten(parts [][]byte, n, size int) (b []byte, whole bool) {
	if n == size {
		return nil, true
	}
	b = make([]byte, 0, size-n)
	for _, part := range parts {
		skip := min(n, len(part))
		b, n = append(b, part[skip:]...), n-skip
	}
	for i, rest := len(parts)-1, b; len(rest) > 0; i-- {
		if rest, whole = bytes.CutSuffix(rest, parts[i][max(0, len(parts[i])-len(rest)):]); !whole {
			break
		}
	}
	return b, whole
}
