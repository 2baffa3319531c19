package commitlog

import (
	"encoding/binary"

	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// longestHeader covers the fixed fields of any record.
const longestHeader = MinRecordSize + 2*ipv6Extra

// announce starts to read the records at places from the disk.
func (l *Log) announce(places []Place) {
	ranges := pagecache.Ranges{To: l.queue}
	for _, p := range places {
		ranges.Add(p.Offset, p.Size)
	}
	ranges.Flush()
}

// load waits until the record that starts at a position of a view is cached. The caller guards against faults.
func load(v mappedfile.View, at int) {
	loaded := v.Load(at, BlankSize, nil)
	if b := v.Bytes(); len(b)-at >= BlankSize {
		size := int(min(binary.BigEndian.Uint32(b[at:]), pagecache.MaxRecord))
		if magic := binary.BigEndian.Uint32(b[at+posMagic:]); size > loaded && isRecordMagic(magic) {
			v.Load(at, size, nil)
		}
	}
}
