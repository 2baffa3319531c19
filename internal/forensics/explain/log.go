package explain

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/message"
)

// log explains a byte of the commit log.
func (x *explainer) log(seg derive.Segment) error {
	l, err := x.dir.NewLogFile(seg, x.f)
	if err != nil {
		return err
	}
	if done, err := x.explainDLedger(l); done || err != nil {
		return err
	}
	from := int64(0)    // end of the last record before the byte
	damage := int64(-1) // start of the last damaged record before the byte
	for {
		if l.Next() {
			pos, size := l.Pos(), int64(l.Record().Size)
			if pos > x.Offset {
				return x.between(from, pos, damage)
			}
			if x.Offset < pos+size {
				x.record(pos, size)
				return x.remarkOn(l.Record())
			}
			from = pos + size
			continue
		}
		pos := l.Pos()
		switch l.Ending() {
		case commitlog.EndBlank:
			if pos > x.Offset {
				return x.between(from, pos, damage)
			}
			x.blank(pos)
			return nil
		case commitlog.EndDamage:
			f, err := l.Damage()
			if err != nil {
				return err
			}
			if size := int64(l.Record().Size); f.Kind == finding.BadCRC && x.Offset >= pos && x.Offset < pos+size {
				x.Notes = append(x.Notes, f.Text)
				x.record(pos, size)
				return nil
			}
			switch r, torn := l.Torn(); {
			case torn && x.Offset >= pos && x.Offset < pos+int64(r.Size):
				x.record(pos, int64(r.Size))
				x.What = "torn " + x.What
				x.Notes = append(x.Notes, f.Text+"; "+r.CheckBody().Error())
				return nil
			case torn && x.Offset >= pos:
				from = pos + int64(r.Size)
			case x.Offset >= pos:
				damage = pos
			}
			const maxNotes = 3 // for damage before the byte
			if pos == x.Offset || pos < x.Offset && len(x.Notes) < maxNotes {
				x.Notes = append(x.Notes, fmt.Sprintf("at %d: %s", pos, f.Text))
			}
		}
		if !l.SkipToRecord() {
			return x.between(from, x.f.Size, damage)
		}
	}
}

// remarkOn adds notes about a record's removal and its atomic batch.
func (x *explainer) remarkOn(r *commitlog.Record) error {
	if x.copied {
		return nil
	}
	x.remarkOnRemoval(r)
	batch, err := x.dir.BatchOf(&read.LogRecord{Record: *r})
	if batch != (read.Batch{}) {
		x.Notes = append(x.Notes, "part of the "+batch.String())
	}
	if text := cmp.Or(batchlog.Describe(r), timerindex.Describe(r), catalog.Describe(r)); text != "" {
		x.Notes = append(x.Notes, text)
	}
	return err
}

// between explains bytes outside any record. Damage is the position where a record should have started, or -1.
func (x *explainer) between(from, to, damage int64) error {
	at, err := x.f.NextByte(from, to)
	if err != nil {
		return err
	}
	x.What = "bytes outside any record"
	switch {
	case at >= to:
		x.What, damage = "zeros: nothing was written here", -1
	case damage < from && x.Offset >= at:
		damage = from
	}
	guess := damage >= from && damage+commitlog.BlankSize <= to
	if guess {
		from = damage
	}
	x.read(from, to-from)
	if guess {
		x.recordFields()
		x.Notes = append(x.Notes, "the fields are decoded as if a record started here")
		return nil
	}
	x.add("bytes", to-from, "")
	x.Fields[0].Size = to - from
	return nil
}

// blank explains the padding at the end of a segment.
func (x *explainer) blank(pos int64) {
	x.read(pos, x.f.Size-pos)
	x.What = "blank at the end of a commit log file"
	x.number("bytes left", 4, nil)
	x.number("magic", 4, hexText)
	x.add("rest", x.Size-x.at, "")
	x.Fields[2].Size = x.Size - commitlog.BlankSize
}

// record explains a record.
func (x *explainer) record(pos, size int64) {
	x.read(pos, size)
	x.What = "record of the commit log"
	x.recordFields()
}

func hexText(v int64) string { return fmt.Sprintf("%08x", uint32(v)) }

func (x *explainer) recordFields() {
	x.number("record size", 4, nil)
	magic := uint32(0)
	x.number("magic", 4, func(v int64) string { magic = uint32(v); return hexText(v) })
	x.number("body CRC", 4, hexText)
	x.number("queue id", 4, nil)
	x.number("flag", 4, nil)
	x.number("queue offset", 8, nil)
	x.number("physical offset", 8, nil)
	flags := message.SysFlag(x.number("system flag", 4, func(v int64) string { return fmt.Sprintf("%d (%s)", v, flagText(message.SysFlag(v))) }))
	x.number("born time", 8, finding.Time)
	x.host("born host", flags.Has(message.FlagBornHostIPv6))
	x.number("store time", 8, finding.Time)
	x.host("store host", flags.Has(message.FlagStoreHostIPv6))
	x.number("times consumed again", 4, nil)
	x.number("place of the prepared message", 8, nil)
	body := x.number("body length", 4, nil)
	x.add("body", body, "")
	width := int64(1)
	if magic == commitlog.MagicV2 {
		width = 2
	}
	topic := x.next(x.number("topic length", width, nil))
	x.add("topic", int64(len(topic)), string(topic))
	properties := x.next(x.number("properties length", 2, nil))
	if r, err := commitlog.Decode(x.b); err == nil && r.Seal != commitlog.Unsealed {
		size := cmp.Or(r.SealBytes(), commitlog.SealSize)
		x.properties(properties[:len(properties)-size])
		x.add("seal", int64(size), sealText[r.Seal])
	} else {
		x.properties(properties)
	}
	if rest := int64(len(x.b)) - x.at; rest > 0 {
		x.add("behind the fields", rest, "")
	}
}

var sealText = map[commitlog.Seal]string{
	commitlog.Sealed: "matches", commitlog.SealCopied: "belongs to another place, and proves nothing", commitlog.SealBroken: "does not match",
}

// next returns the bytes of the next field, or as many of them as the item has.
func (x *explainer) next(n int64) []byte { return x.b[x.at:][:max(0, min(n, int64(len(x.b))-x.at))] }

func (x *explainer) host(name string, v6 bool) {
	n := int64(8)
	if v6 {
		n = 20
	}
	text := "truncated"
	if int64(len(x.b))-x.at >= n {
		if h, err := message.DecodeHost(x.b[x.at:x.at+n], v6); err == nil {
			text = h.String()
		}
	}
	x.add(name, n, text)
}

// properties adds each property as a field.
func (x *explainer) properties(rest []byte) {
	for len(rest) > 0 {
		size := len(rest)
		if i := bytes.IndexByte(rest, 2); i >= 0 {
			size = i + 1
		}
		name, value, _ := bytes.Cut(bytes.TrimSuffix(rest[:size], []byte{2}), []byte{1})
		x.add("property "+string(name), int64(size), string(value))
		rest = rest[size:]
	}
}

// flagText describes a system flag in words.
func flagText(f message.SysFlag) string {
	words := []string{"no transaction", "prepared", "commit", "rollback"}[f.Transaction()>>2:][:1]
	for _, one := range []struct {
		flag message.SysFlag
		name string
	}{
		{message.FlagCompressed, "compressed"},
		{message.FlagBornHostIPv6, "born host IPv6"},
		{message.FlagStoreHostIPv6, "store host IPv6"},
		{message.FlagInnerBatch, "batch"},
	} {
		if f.Has(one.flag) {
			words = append(slices.Clip(words), one.name)
		}
	}
	return strings.Join(words, ", ")
}
