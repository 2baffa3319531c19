package erase

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// filler replaces each erased byte.
const filler = '*'

var errNoRoom = errors.New("the compressed body is shared with other messages, and no longer fits after the change")

// fill overwrites all bytes of b but those in keep.
func fill(b []byte, keep string) {
	for i, c := range b {
		if keep == "" || !slices.Contains([]byte(keep), c) {
			b[i] = filler
		}
	}
}

func isBlank(b []byte) bool { return len(b) > 0 && len(bytes.TrimLeft(b, string(filler))) == 0 }

// blanked returns a copy of a piece without the chosen messages. A valid record stays valid. A damaged one stays damaged,
// so that recovery ends the log at the same place.
func (p *Plan) blanked(old *piece) (*piece, error) {
	in := old.read(bytes.Clone(old.raw))
	if in.condition == scrap {
		fill(in.raw, "\x00")
		return in, nil
	}
	r := &in.rec
	stored, computed, signed := commitlog.PropertyCRC(in.raw)
	plausibleCRC := stored == computed || in.condition == sound && stored <= math.MaxInt32
	signed = signed && plausibleCRC // torn digits stay
	keep := "\x00"                  // zeros in properties show a torn write
	if signed || r.Seal == commitlog.Sealed {
		keep = ""
	}
	var err error
	whole := p.isChosenRemains(old)
	if isBookkeeping(r) && !whole {
		fill(lastErrorOf(r), "")
	} else if t := parseTrace(in); t != nil && !whole {
		err = p.blankTraces(r, t)
	} else if body, items := unpack(r); items != nil && !whole {
		err = p.blankItems(in, body, items, keep)
	} else {
		blankProperties(r.Properties, keep, p.keepsKey(r))
		r.SysFlag &^= compressionBits | message.FlagNeedUnwrap
		if old.rec.CheckBody() == nil {
			keep = ""
		}
		fill(r.Body, keep)
		blankUnparsed(old, in)
	}
	crc := message.CRC(r.Body)
	if old.rec.CheckBody() == nil {
		r.BodyCRC = crc
	} else {
		r.BodyCRC = crc ^ 1
	}
	binary.BigEndian.PutUint32(in.raw[posBodyCRC:], r.BodyCRC)
	binary.BigEndian.PutUint32(in.raw[posSysFlag:], uint32(r.SysFlag))
	if signed {
		sign(in.raw, stored^computed)
	}
	if old.rec.Seal != commitlog.Unsealed {
		commitlog.Reseal(in.raw[:r.Size], old.rec.Seal)
	}
	return in, err
}

// sign renews the CRC property of a record, and keeps the bits by which it was wrong. A copy in an archive has the CRC of its
// original, which lies at another position. CRCs are linear, so both get the same new one, and neither tells of the erased text.
func sign(raw []byte, wrong uint32) {
	_, crc, ok := commitlog.PropertyCRC(raw)
	if !ok {
		return
	}
	crc ^= wrong
	digits := raw[len(raw)-commitlog.PropertyCRCSize+len(message.PropertyCRC32)+1 : len(raw)-1]
	for i := range digits { // the lowest comes first
		digits[i], crc = '0'+byte(crc%10), crc/10
	}
}

// blankUnparsed overwrites the text that wrong lengths put into a record's topic, or after its properties.
func blankUnparsed(old, in *piece) {
	fill(in.raw[in.rec.Size:], "\x00")
	if in.condition == damaged && !message.ValidTopic(string(bytes.TrimRight(old.rec.Topic, "\x00"))) {
		fill(in.rec.Topic, "\x00")
	}
}

// blankProperties overwrites the user's properties, and the values of those system properties that hold the user's text.
// The number of keys stays, and so does the number of index entries.
func blankProperties(properties []byte, keep string, keepKeys bool) {
	for name, value := range pairs(properties) {
		switch string(name) {
		case message.PropertyKeys:
			if !keepKeys {
				fill(value, keep+" \x01")
			}
		case message.PropertyOrderKey, "TRACE_CONTEXT", property.BuyerID, property.CorrelationID, property.ExtendUniqueInfo,
			reserved.LastError:
			fill(value, keep)
		default:
			if !isSystem(name) {
				fill(name, keep)
				fill(value, keep)
			}
		}
	}
}

// blankTraces overwrites the keys of the chosen messages in a trace message. If that does not fit into a compressed body,
// it drops their lines.
func (p *Plan) blankTraces(r *record, t *traces) error {
	chosen, others := p.splitKeys(t)
	blankSharedKeys(r, chosen, others)
	if err := repack(r, t.body); !errors.Is(err, errNoRoom) {
		return err
	}
	body := t.body
	for _, line := range t.lines {
		if string(line.keys) != line.Keys {
			body = bytes.Replace(body, slices.Concat(line.text, []byte{2}), nil, 1)
		}
	}
	return repack(r, body)
}

// blankItems overwrites the chosen messages inside a batch of 5.x.
func (p *Plan) blankItems(in *piece, body []byte, items []item, keep string) error {
	var chosen []item
	var keys, otherKeys [][]byte
	left := 0
	for _, m := range items {
		if p.isChosen(in, &m.record) {
			chosen, keys = append(chosen, m), slices.AppendSeq(keys, words(keysOf(&m.record)))
		} else if !isBlank(m.Body) {
			left, otherKeys = left+1, slices.AppendSeq(otherKeys, words(keysOf(&m.record)))
		}
	}
	keepKeys := p.keepsKey(&in.rec)
	if left == 0 {
		blankProperties(in.rec.Properties, keep, keepKeys)
	} else if !keepKeys {
		blankSharedKeys(&in.rec, keys, otherKeys)
	}
	for _, m := range chosen {
		fill(m.Body, "")
		blankProperties(m.Properties, "", false)
		if binary.BigEndian.Uint32(m.raw[posItemCRC:]) != 0 {
			binary.BigEndian.PutUint32(m.raw[posItemCRC:], message.CRC(m.Body))
		}
	}
	return repack(&in.rec, body)
}

// blankSharedKeys overwrites the chosen keys in a record that stands for several messages. In the record's own KEYS, a
// key stays if another message has it too.
func blankSharedKeys(r *record, chosen, others [][]byte) {
	for word := range words(keysOf(r)) {
		equal := func(key []byte) bool { return bytes.Equal(key, word) }
		if slices.ContainsFunc(chosen, equal) && !slices.ContainsFunc(others, equal) {
			fill(word, "")
		}
	}
	for _, key := range chosen {
		fill(key, "")
	}
}

// repack stores a changed body in a compressed record. Readers of zlib ignore the filler after the stream.
func repack(r *record, body []byte) error {
	if !r.SysFlag.Has(message.FlagCompressed) || bytes.Equal(body, read.SentBody(r)) {
		return nil
	}
	var packed bytes.Buffer
	for level := zlib.BestCompression; level > zlib.BestSpeed; level-- { // the highest level does not always win
		packed.Reset()
		w, _ := zlib.NewWriterLevel(&packed, level) // the level is valid
		_, err := w.Write(body)
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
		if packed.Len() > len(r.Body) {
			continue
		}
		fill(r.Body[copy(r.Body, packed.Bytes()):], "")
		if r.SysFlag.Compression() != "zlib" {
			r.SysFlag = r.SysFlag&^compressionBits | message.FlagCompressed | message.FlagZLIB
		}
		return nil
	}
	return errNoRoom
}
