package browser

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/page"
)

// Place is the position of a message. Messages that only an archive has come before the log, in the order of their store times.
type Place struct {
	PhysicalOffset int64 // negative in an archive
	Item           int   // counts from 1 inside a batch of 5.x; 0 for a whole record
	Archived       archivedAt
}

// archivedAt names a record of a compaction log or of tiered storage.
type archivedAt struct {
	Stored, QueueOffset int64
	QueueID             int32
	Topic               string
}

// ParsePlace reverses [Place.String].
func ParsePlace(text string) (Place, error) {
	if parts := strings.SplitN(text, "_", 5); len(parts) == 5 {
		p := Place{PhysicalOffset: -1, Archived: archivedAt{Topic: parts[4]}}
		_, err := fmt.Sscan(strings.Join(parts[:4], " "), &p.Archived.Stored, &p.Archived.QueueID, &p.Archived.QueueOffset, &p.Item)
		if err == nil && p.Item >= 0 && p.String() == text {
			return p, nil
		}
	}
	first, second, _ := strings.Cut(text, ".")
	offset, err := strconv.ParseUint(first, 10, 62)
	item, itemErr := strconv.ParseUint(cmp.Or(second, "0"), 10, 31)
	if err != nil || itemErr != nil {
		return Place{}, fmt.Errorf("%q must be a physical offset such as 4096, or 4096.2 inside a batch", text)
	}
	return Place{PhysicalOffset: int64(offset), Item: int(item)}, nil
}

// String returns the form for addresses.
func (p Place) String() string {
	a := p.Archived
	switch {
	case p.inArchive():
		return fmt.Sprintf("%d_%d_%d_%d_%s", a.Stored, a.QueueID, a.QueueOffset, p.Item, a.Topic)
	case p.Item == 0:
		return strconv.FormatInt(p.PhysicalOffset, 10)
	}
	return fmt.Sprintf("%d.%d", p.PhysicalOffset, p.Item)
}

func (p Place) inArchive() bool { return p.PhysicalOffset < 0 }

// moveTo sets p to the place of a record. It allocates only for another archived topic.
func (p *Place) moveTo(r *read.LogRecord) {
	topic := p.Archived.Topic
	*p = (Place{PhysicalOffset: r.PhysicalOffset})
	if r.Archive == "" {
		return
	}
	if topic != string(r.Topic) {
		topic = string(r.Topic)
	}
	p.Archived = archivedAt{r.StoreTimestamp, r.QueueOffset, r.QueueID, topic}
}

func (p Place) compare(other Place) int {
	a, b := &p.Archived, &other.Archived
	return cmp.Or(cmp.Compare(p.PhysicalOffset, other.PhysicalOffset), cmp.Compare(a.Stored, b.Stored), cmp.Compare(a.Topic, b.Topic),
		cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.QueueOffset, b.QueueOffset), cmp.Compare(p.Item, other.Item))
}

// link returns the address of a page about the message.
func (p Place) link(path string) string {
	switch {
	case p.inArchive():
		return page.Link(path, "archived", p)
	case p.Item == 0:
		return page.Link(path, "offset", p.PhysicalOffset)
	}
	return page.Link(path, "offset", p.PhysicalOffset, "item", p.Item)
}

// read returns a copy of the message.
func (p Place) read(ctx context.Context, d *read.Dir) (*read.LogRecord, error) {
	rec, err := p.readRecord(ctx, d)
	if err != nil || p.Item == 0 {
		return rec, err
	}
	inner := find.Messages(d, &find.Filter{}, rec)
	if p.Item > len(inner) || !inner[0].InBatch {
		return nil, notFound{fmt.Sprintf("this record is not a batch with a message %d", p.Item)}
	}
	return &inner[p.Item-1], nil
}

func (p Place) readRecord(ctx context.Context, d *read.Dir) (*read.LogRecord, error) {
	var walk records
	a := p.Archived
	if p.inArchive() {
		f := find.Filter{Topic: a.Topic, Queue: &a.QueueID, FromQueueOffset: a.QueueOffset, ToQueueOffset: a.QueueOffset + 1}
		walk = find.WithArchived(ctx, d, func(func(read.LogRecord, error) bool) {}, find.ArchiveOptions{Filter: f}, finding.Ignore)
	} else if rec, ok, err := d.RecordAt(p.PhysicalOffset, finding.Ignore); ok || err != nil {
		return &rec, err
	} else { // only a walk yields a torn record
		walk = d.Log(ctx, read.LogRange{From: p.PhysicalOffset, To: p.PhysicalOffset + 1}, finding.Ignore)
	}
	for rec, err := range walk {
		rec.Record = rec.Clone()
		return &rec, err
	}
	return nil, notFound{fmt.Sprintf("no record starts at %s; it may have expired, or the address is from another store", p)}
}
