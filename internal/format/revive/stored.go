package revive

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// StoredFamily is the column family of kvStore that holds the pops, with popConsumerKVServiceEnable.
const StoredFamily = "popState"

// Stored is a popped message in [StoredFamily]. An acknowledgement deletes its key.
//
//	key    Deadline (8 bytes), "GROUP@TOPIC@", QueueID (4), "@", Offset (8); big-endian
//	value  JSON with popTime and suspend; its attemptTimes counts failures of the broker, not deliveries
type Stored struct {
	Topic, Group   string
	QueueID        int32
	Offset         int64 // queue offset
	Time, Deadline int64 // ms
	Suspended      bool  // its consumer has handed it back, and the attempt does not count
}

// DecodeStoredKey reads the fields that a key has. The result does not alias it.
func DecodeStoredKey(key []byte) (s Stored, err error) {
	if be, tail := binary.BigEndian, len(key)-(1+4+1+8); tail >= 8 && key[tail] == '@' && key[tail+5] == '@' {
		s.Group, s.Topic, _ = strings.Cut(string(key[8:tail]), "@")
		s.Deadline, s.QueueID, s.Offset = int64(be.Uint64(key)), int32(be.Uint32(key[tail+1:])), int64(be.Uint64(key[tail+6:]))
	}
	namesQueue := s.Group != "" && s.Topic != "" && s.QueueID >= 0
	if !namesQueue || s.Offset < 0 || s.Offset == math.MaxInt64 {
		return s, fmt.Errorf("invalid key %.80q: want a time, a group, a topic, a queue and an offset", key)
	}
	return s, nil
}

// DecodeStored reads a key and its value.
func DecodeStored(key, value []byte) (Stored, error) {
	s, err := DecodeStoredKey(key)
	if err != nil {
		return s, err
	}
	in := fastjson.NewReader(string(value))
	in.Object(func(member string) {
		switch member {
		case "popTime":
			s.Time = in.Int64()
		case "suspend":
			s.Suspended = in.Bool()
		}
	})
	if err := in.End(); err != nil {
		return s, fmt.Errorf("the value of key %.80q: %w", key, err)
	}
	return s, nil
}
