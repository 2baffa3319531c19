package replica

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"
)

const (
	reportSize = 8 // a follower sends only physical offsets
	headerSize = 12

	// chunkSize limits the frames that Feed sends. A Java slave accepts less than 4 MiB.
	chunkSize = 1 << 20
	// readSize limits the bytes that a follower checks and stores at a time. They stay in the processor's cache.
	readSize = 256 << 10

	heartbeatEvery = 5 * time.Second  // Java: haSendHeartbeatInterval
	silenceLimit   = 20 * time.Second // Java: haHousekeepingInterval
)

// header precedes the log bytes in each frame of a master.
//
//	position  size  field
//	0         8     offset: physical offset of the first byte
//	8         4     size: number of bytes, 0 in a heartbeat
//
// Both fields are big-endian and signed.
type header struct {
	offset int64
	size   int32
}

func (h header) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(h.offset)), uint32(h.size))
}

func decodeHeader(b *[headerSize]byte) (header, error) {
	h := header{int64(binary.BigEndian.Uint64(b[:])), int32(binary.BigEndian.Uint32(b[8:]))}
	if h.offset < 0 || h.offset > 1<<62 || h.size < 0 {
		return h, fmt.Errorf("%w: a frame of %d bytes at offset %d; is this a broker's HA port?", ErrInvalid, h.size, h.offset)
	}
	return h, nil
}

// timedConn limits each read and write to silenceLimit. All its errors are of type linkError.
type timedConn struct{ net.Conn }

func (c timedConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(silenceLimit)) // Read reports a closed connection
	n, err := c.Conn.Read(b)
	return n, asLinkError(err)
}

func (c timedConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(silenceLimit)) // Write reports a closed connection
	n, err := c.Conn.Write(b)
	return n, asLinkError(err)
}
