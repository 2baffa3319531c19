package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"sync"
)

// readSeal sets r.Seal, and takes the seal out of r.Properties. If the record is trusted, the right place is enough.
func (r *Record) readSeal(record []byte, trusted bool) {
	r.Seal = Unsealed
	if len(r.Properties) < SealSize {
		return
	}
	seal, size, place := lastItem(r.Properties), framedSize(r.Properties), placeDigits(r.PhysicalOffset)
	if size > 0 && seal.place() == place && (trusted || seal.sum() == r.sumDigits(record)) {
		r.Seal = Sealed
	} else {
		r.Seal = r.judgeItem(record, wrongDigits(seal.place(), place))
	}
	if r.Seal == Sealed || r.Seal == SealCopied {
		end := len(r.Properties) - size
		r.Properties = r.Properties[:end:end]
	}
}

// sumDigits returns the sum that the seal of a record should have.
func (r *Record) sumDigits(record []byte) uint64 {
	return digitsOf(sumOf(r.partsBefore(len(record)).crc(record), lastItem(record)[0]))
}

// mostWrongDigits is how many of the 12 digits may differ in an item that counts as a damaged seal, whatever surrounds it.
const mostWrongDigits = 2

// judgeItem decides about last bytes that are not the seal that the record should have. They are a damaged seal if
//   - at most mostWrongDigits of their digits are wrong; or
//   - they are an item that is no property, and that has the right place or ends with a zero, as after a lost write.
func (r *Record) judgeItem(record []byte, wrongInPlace int) Seal {
	last := lastItem(record)
	switch {
	case wrongInPlace <= mostWrongDigits && wrongInPlace+wrongDigits(last.sum(), r.sumDigits(record)) <= mostWrongDigits:
		return SealBroken
	case (wrongInPlace == 0 || last[SealSize-1] == 0) && endsWithBareItem(r.Properties):
		return SealBroken
	case framedSize(r.Properties) > 0 && last.hasDigits():
		return SealCopied
	}
	return Unsealed
}

// wrongDigits counts the bytes in which two sets of digits differ.
func wrongDigits(a, b uint64) int {
	const low, top = 0x7F7F7F7F7F7F7F7F, 0x8080808080808080
	x := a ^ b
	return bits.OnesCount64((x | (x&low + low)) & top)
}

// sealChain checks the sums of many seals with one call of the CRC, because short calls are slow.
//
// Data that is followed by its own CRC always leaves the CRC in the same state. With chainLink mixed into those four bytes, that is
// the state in which a CRC begins. So the CRC of a chain of sound records is 0, and one damaged record makes it another number.
type sealChain struct {
	bytes     []byte
	strayBits uint64 // of sums that are no CRC at all
}

const chainLink = 0x9BE09BAB

var sealChains = sync.Pool{New: func() any { return new(sealChain) }}

// add adds a record whose seal was trusted.
func (c *sealChain) add(r *Record, record []byte) {
	seal := lastItem(record)
	values := seal.sum() - zeroDigits
	sum, sealBytes := numberOf(values), SealSize
	if seal[0] == addedLead {
		sum, sealBytes = sum^1<<32, SealSize+1
	}
	c.strayBits |= values&^0x3F3F3F3F3F3F | sum>>32
	p := r.partsBefore(len(record) - sealBytes)
	c.bytes = binary.LittleEndian.AppendUint32(p.appendCovered(c.bytes, record), uint32(sum)^chainLink)
}

// isSound reports whether all sums are right.
func (c *sealChain) isSound() bool {
	return c.strayBits == 0 && crc32.Checksum(c.bytes, castagnoli) == 0
}

// release empties the chain, and returns it to its pool.
func (c *sealChain) release() {
	*c = sealChain{bytes: c.bytes[:0]}
	sealChains.Put(c)
}
