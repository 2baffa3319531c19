package read

import (
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
)

// logScanner is a [commitlog.Scanner] that also reads DLedger segments. There it skips the entry headers, presents the
// end mark as a blank, and presents everything after the end of the log as zeros.
type logScanner struct {
	*commitlog.Scanner

	// The other fields are used only in a DLedger segment.
	dledger *DLedger
	headers *dledger.Reader
	end     int64 // of the log when the segment was opened, so that buffered bytes before it are complete
	next    int64 // physical offset of the next header or record
	stopped bool  // the scan stopped at next; ending and err override those of Scanner
	ending  commitlog.Ending
	err     error
}

// Next moves to the next record and reports whether it is valid.
func (s *logScanner) Next() bool {
	if s.dledger == nil {
		return s.Scanner.Next()
	}
	return s.nextEntry()
}

func (s *logScanner) nextEntry() bool {
	for {
		if s.next >= s.end {
			return s.stop(commitlog.EndZeros)
		}
		if s.headers.IsEndMark(s.next) {
			return s.stop(commitlog.EndBlank)
		}
		if _, ok := s.headers.Header(s.next); !ok {
			break
		}
		s.next += dledger.HeaderSize // another header follows if the entry is empty
	}
	if s.err = s.headers.Err(); s.err != nil {
		return s.stop(commitlog.EndDamage)
	}
	s.SeekTo(s.next)
	found := s.Scanner.Next()
	if found || errors.Is(s.Scanner.Err(), commitlog.ErrCRC) {
		s.next += int64(s.Record().Size)
	}
	return found
}

func (s *logScanner) stop(ending commitlog.Ending) bool {
	s.stopped, s.ending = true, ending
	return false
}

// SeekTo sets the physical offset at which Next reads.
func (s *logScanner) SeekTo(offset int64) {
	s.Scanner.SeekTo(offset)
	s.next, s.stopped = offset, false
}

// Resume looks for the next record after damage or zeros, and reports whether there may be one.
func (s *logScanner) Resume() bool {
	if s.dledger == nil || errors.Is(s.Err(), commitlog.ErrCRC) {
		return s.Scanner.Resume()
	}
	if s.stopped || !s.Scanner.Resume() {
		return false
	}
	s.Scanner.Next() // only to learn the offset
	if s.Scanner.Offset() >= s.end {
		return s.stop(commitlog.EndZeros)
	}
	s.SeekTo(s.Scanner.Offset())
	return true
}

// Offset returns the physical offset of the current record, or of the place where the scan stopped.
func (s *logScanner) Offset() int64 {
	if s.stopped {
		return s.next
	}
	return s.Scanner.Offset()
}

// Ending returns why Next returned false.
func (s *logScanner) Ending() commitlog.Ending {
	if s.stopped {
		return s.ending
	}
	return s.Scanner.Ending()
}

// Err returns the damage or the read error that stopped the scan.
func (s *logScanner) Err() error {
	if s.stopped {
		return s.err
	}
	return s.Scanner.Err()
}
