package reader

import (
	"encoding/binary"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// refuseOverlap returns [ErrNotFound] if another record begins within the topic or the properties of r, whose bytes are raw.
// A producer can write the start of a record into a body. Such a record needs no seal, so those two fields could reach over the
// messages that follow in the log.
func (rd *Reader) refuseOverlap(r *commitlog.Record, raw []byte) error {
	const (
		magicAt, offsetAt, known = 4, 28, 36 // positions in a record
		lengths                  = 4         // the most bytes that state the lengths of topic and properties
	)
	for at := r.PropertiesAt() - len(r.Topic) - lengths - known; at+known <= len(raw); at++ {
		magic := binary.BigEndian.Uint32(raw[at+magicAt:])
		hasMagic := magic == commitlog.MagicV1 || magic == commitlog.MagicV2
		if hasMagic && int64(binary.BigEndian.Uint64(raw[at+offsetAt:])) == r.PhysicalOffset+int64(at) {
			_, v, err := rd.log.Read(r.PhysicalOffset + int64(at))
			v.Release()
			if !errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, commitlog.ErrCRC) { // else those bytes fit by chance
				return ErrNotFound
			}
		}
	}
	return nil
}
