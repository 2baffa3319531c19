package statesync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// The source of kept files sends the start of its log, the length of its list, and the list. The receiver then names one file
// after another by its place in that list, and gets its length and its bytes. Each number is a big-endian int64.

// SendKept offers the kept files of a store, until the receiver hangs up. Read logStart before the call, because a pass
// changes the list first.
func SendKept(shelf *kept.Shelf, logStart int64, conn io.ReadWriter) error {
	list := shelf.List()
	encoded := list.Encode()
	err := binary.Write(conn, binary.BigEndian, [2]int64{logStart, int64(len(encoded))})
	for part := range slices.Chunk(encoded, 64<<10) { // each write has a deadline
		if err == nil {
			_, err = conn.Write(part)
		}
	}
	for place := uint64(0); err == nil && binary.Read(conn, binary.BigEndian, &place) == nil; {
		if place >= uint64(len(list.Files)) {
			return fmt.Errorf("the receiver asks for kept file %d, but the list has %d", place, len(list.Files))
		}
		err = shelf.Lend(list.Files[place], func(file *io.SectionReader) error {
			if !shelf.List().Has(list.Files[place]) { // so that the receiver does not take it for a lost one
				return errors.New("a pass has replaced the kept file that the receiver asks for")
			}
			if err := binary.Write(conn, binary.BigEndian, file.Size()); err != nil {
				return err
			}
			_, err := io.Copy(conn, file)
			return err
		})
	}
	return err
}

// KeptOffer is the receiver's side of [SendKept].
type KeptOffer struct {
	*kept.List
	// LogStart is the physical offset from which a store with this list needs the log.
	LogStart int64
	// AsIs makes Fetch accept damage.
	AsIs bool

	conn io.ReadWriter
}

// AskKept calls use with what a source offers.
func AskKept(source Source, use func(*KeptOffer) error) error {
	conn, err := source.Open()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // checksums show that nothing is missing
	var head [2]int64
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return err
	}
	encoded, err := io.ReadAll(io.LimitReader(conn, min(head[1], layout.Limit(layout.KeptList))))
	if err != nil {
		return err
	}
	list, err := kept.DecodeList(encoded)
	if err != nil {
		return errors.New("the list of the kept files has not arrived whole")
	}
	return use(&KeptOffer{List: list, LogStart: max(head[0], list.Boundary), conn: conn})
}

// Fetch gives a shelf one file of the list.
func (o *KeptOffer) Fetch(to *kept.Shelf, f kept.File) error {
	var n int64
	err := binary.Write(o.conn, binary.BigEndian, int64(slices.Index(o.Files, f)))
	if err == nil {
		err = binary.Read(o.conn, binary.BigEndian, &n)
	}
	if err == nil {
		err = to.Receive(f, o.conn, min(n, f.Size()), o.AsIs)
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", f.Name(), err)
	}
	return nil
}
