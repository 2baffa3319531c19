package peerrepair

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// Peer returns another copy's bytes for the place where this copy has own. Each call continues where the last one
// ended. The error matches fs.ErrNotExist if the copy lacks the segment.
type Peer func(offset int64, own []byte) ([]byte, error)

// question asks for bytes unless they have a checksum. Its fields travel in this order, big-endian.
type question struct {
	Offset    int64
	Size, Sum uint32
}

// The first byte of an answer.
const (
	answerSame    = iota
	answerDiffers // the bytes follow
	answerMissing
)

// Serve answers the questions of [Ask] until the connection fails.
func Serve(l Log, conn io.ReadWriter) error {
	buf := make([]byte, 1+chunkSize)
	for {
		var q question
		if err := binary.Read(conn, binary.BigEndian, &q); err != nil {
			return err
		}
		if q.Offset < 0 || q.Size > chunkSize || q.Offset%l.SegmentSize+int64(q.Size) > l.SegmentSize {
			return fmt.Errorf("request for %d bytes at offset %d: want at most %d, within one segment", q.Size, q.Offset, chunkSize)
		}
		answer := buf[:1+q.Size]
		switch _, err := l.ReadAt(answer[1:], q.Offset); {
		case errors.Is(err, fs.ErrNotExist):
			answer = append(buf[:0], answerMissing)
		case err != nil:
			return err
		case ExtendSum(0, answer[1:]) == q.Sum:
			answer = append(buf[:0], answerSame)
		default:
			answer[0] = answerDiffers
		}
		if _, err := conn.Write(answer); err != nil {
			return err
		}
	}
}

// Ask returns the peer that runs [Serve] at the other end of conn. Only chunks that differ travel.
func Ask(conn io.ReadWriter) Peer {
	return func(offset int64, own []byte) ([]byte, error) {
		var answer byte
		err := binary.Write(conn, binary.BigEndian, question{offset, uint32(len(own)), ExtendSum(0, own)})
		if err == nil {
			err = binary.Read(conn, binary.BigEndian, &answer)
		}
		switch {
		case err != nil:
			return nil, err
		case answer == answerSame:
			return own, nil
		case answer == answerMissing:
			return nil, fs.ErrNotExist
		case answer != answerDiffers:
			return nil, fmt.Errorf("unknown answer %d to a request for bytes of the log", answer)
		}
		b := make([]byte, len(own))
		_, err = io.ReadFull(conn, b)
		return b, err
	}
}
