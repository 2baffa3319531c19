package pack

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Decoder reads packs, and reuses its buffers. It never changes its input. The zero value works. It is not safe for
// concurrent use.
type Decoder struct {
	Keys *Keys

	log, plain, content []byte
}

// Decode returns the log from n.From to n.To, which is valid until the next call. It checks the hash and the running sum.
func (z *Decoder) Decode(n Name, object []byte) ([]byte, *Directory, error) {
	if err := n.Check(object); err != nil {
		return nil, nil, err
	}
	size := int64(len(object))
	d, err := z.Keys.OpenDirectory(n, object[min(max(size-n.DirSize, 0), size):])
	if err != nil {
		return nil, nil, err
	}
	if d.size+n.DirSize != size {
		return nil, nil, n.corrupt(0, "it has %d bytes, but its directory states %d", size, d.size+n.DirSize)
	}
	z.log = resize(z.log, int(n.To-n.From))
	filled := 0
	place := func(physicalOffset int64, b []byte) { filled += copy(z.log[physicalOffset-n.From:], b) }
	for i, p := range d.parts[:d.loose+d.blocks] {
		if err := z.pieces(d, i, object[p.at:p.at+p.size], place); err != nil {
			return nil, nil, err
		}
	}
	if filled != len(z.log) || n.Before.Extend(z.log) != n.After {
		return nil, nil, n.corrupt(0, "its content does not have the running sum in its name")
	}
	return z.log, d, nil
}

// Records calls visit with the bytes of each record in a block, which are valid during that call. Each can be decoded.
// frame holds the bytes that [Directory.BlockRange] names.
func (z *Decoder) Records(d *Directory, block int, frame []byte, visit func(physicalOffset int64, record []byte)) error {
	var invalid error
	err := z.pieces(d, d.loose+block, frame, func(at int64, b []byte) {
		if _, err := commitlog.Decode(b); err != nil {
			invalid = d.Name.corrupt(d.parts[d.loose+block].at, "at physical offset %d: %w", at, err)
		} else {
			visit(at, b)
		}
	})
	return cmp.Or(err, invalid)
}

// pieces visits the records or the runs of loose bytes in a part. Each lies inside the pack's range.
func (z *Decoder) pieces(d *Directory, i int, frame []byte, visit func(int64, []byte)) error {
	const posPhysicalOffset = 28
	b, err := z.payload(d, i, frame)
	if err != nil {
		return err
	}
	if z.content, err = decompress(z.content, b, d.parts[i].length); err != nil {
		return d.Name.corrupt(d.parts[i].at, "part %d: %w", i, err)
	}
	for b = z.content; len(b) > 0; {
		var at, size int64
		least := int64(commitlog.MinRecordSize)
		if i < d.loose && len(b) >= runHead {
			at, size = d.Name.From+int64(binary.BigEndian.Uint32(b)), int64(binary.BigEndian.Uint32(b[4:]))
			b, least = b[runHead:], 1
		} else if len(b) >= commitlog.MinRecordSize {
			at, size = int64(binary.BigEndian.Uint64(b[posPhysicalOffset:])), int64(binary.BigEndian.Uint32(b))
		}
		if size < least || size > int64(len(b)) || at < d.Name.From || at > d.Name.To-size {
			return d.Name.corrupt(d.parts[i].at, "part %d states %d bytes at physical offset %d, which do not fit", i, size, at)
		}
		visit(at, b[:size])
		b = b[size:]
	}
	return nil
}

// payload checks and decrypts the frame of a part.
func (z *Decoder) payload(d *Directory, i int, b []byte) (_ []byte, err error) {
	p := d.parts[i]
	if int64(len(b)) != p.size {
		return nil, d.Name.corrupt(p.at, "part %d has %d bytes instead of %d", i, len(b), p.size)
	}
	if d.cipher != nil || i < d.loose || i >= d.loose+d.blocks {
		b = b[frameHead:]
	}
	if d.cipher != nil {
		z.plain = resize(z.plain, len(b))
		b, err = d.cipher.Open(z.plain[:0], nonce(i), b, nil)
	}
	if err != nil || crc32.Checksum(b, castagnoli) != p.crc {
		return nil, d.Name.corrupt(p.at, "part %d fails its checksum", i)
	}
	return b, nil
}
