package core

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Pull is a pull that has passed its checks. One goroutine at a time may use it.
type Pull struct {
	reads            *Reads
	session          clients.Session
	accessKey, group string
	wish             waiting.Wish
	subscription     *clients.Subscription // nil if the request has its own filter
	selector         *filter.Selector      // nil without an SQL92 filter
	passed           bool                  // wish.From has moved during the wait
	owner            share.Owner
	count, maxBytes  int
	enough           int // an answer ends with the message that passes this many bytes
	wait             time.Duration
	waiter           *waiting.Waiter // set while the pull is parked
	send             Sender          // may be nil
	fault            error           // the log was cut under a read, which ends the pull

	asked   int64           // the queue offset in the request
	granted int             // messages that the pull has taken from its group's rate, and not yet sent
	due     bool            // the queue has news, and the pull waits only for the rate
	changed <-chan struct{} // closed by the first change of settings after the last check
}

// PullStatus tells a consumer how to go on.
type PullStatus int

// The outcomes of a read.
const (
	Found      PullStatus = iota
	NothingNew            // the consumer is at the queue's end
	Skipped               // no message up to Next is for the consumer; it should ask again at once
	Moved                 // the offset is outside the queue
)

// Pulled is the result of a read.
type Pulled struct {
	Status         PullStatus
	Reason         string
	Next, Min, Max int64  // the offset for the next pull, and the queue's bounds
	Records        []byte // as stored, one after the other
	Sent           bool   // the pull's Sender has taken the records instead
}

// Sender passes the records of a read to the client, and reports whether it did. It must not wait.
//
// The records are the log's own pages, lent to save a copy, and their segment stays mapped until the Sender returns. So the
// remoting front makes one writev that never waits, and copies what the socket does not take. A slow client then holds no segment.
type Sender func(pulled *Pulled, records [][]byte, size int) bool

// SendWith makes later reads offer their records to send, before they copy them.
func (p *Pull) SendWith(send Sender) { p.send = send }

// read is Read for a pull that may have p.granted messages.
func (p *Pull) read(ctx context.Context, account *acl.Account, buffer []byte) (pulled Pulled, err error) {
	c := p.reads
	get := rocketstore.GetRequest{
		Topic: p.wish.Topic, QueueID: p.wish.QueueID, Offset: p.wish.From, Max: p.countToGet(ctx), MaxBytes: p.enough,
	}
	if p.wish.Tags != nil {
		get.Filter = p.wish.Tags.Matches
	}
	began := time.Now()
	res, err := c.get(ctx, get)
	defer res.Release()
	if found := len(res.Records) > 0; found || p.waiter == nil { // the miss of a parked pull is already counted
		c.traffic.CountRead(found, time.Since(began))
	}
	if errors.Is(err, rocketstore.ErrDiskFull) && get.Offset >= res.Max { // more may come when there is room
		res.Status, err = rocketstore.OffsetOverflowOne, nil
	}
	if p.passed && res.Status == rocketstore.OffsetOverflowOne {
		res.Status = rocketstore.NoMatchedMessage
	}
	switch {
	case c.follows() && !isPlain(&res, err):
		return keepOffset(get.Offset, &res, err)
	case errors.Is(err, rocketstore.ErrCorrupt):
		c.log.Error("messages cannot be read", "topic", get.Topic, "queue", get.QueueID, "from", get.Offset, "err", err)
		return c.skipDamage(ctx, get, res.Next)
	case err != nil:
		return Pulled{}, err
	}
	err = mappedfile.Guard(derive.CommitLogDir, func() (err error) {
		pulled, err = p.deliver(ctx, c.originFilterFor(account, get.Topic, p.group), &res, buffer[:0])
		return cmp.Or(p.fault, err)
	})
	return pulled, cmp.Or(c.closedMeanwhile(ctx), err)
}

// copyRecord adds record i to an answer. The comparison finds the zeros of a cut that was undone meanwhile.
func (p *Pull) copyRecord(ctx context.Context, res *rocketstore.GetResult, i int, pulled *Pulled) {
	pulled.Records = append(pulled.Records, res.Raw(i)...)
	p.checkUncut(ctx, res, i)
	if !bytes.HasSuffix(pulled.Records, res.Raw(i)) {
		p.fault = mappedfile.ErrFault
	}
}

// checkUncut sets p.fault if a cut of the log has put zeros into record i. Call it after using the record.
func (p *Pull) checkUncut(ctx context.Context, res *rocketstore.GetResult, i int) {
	raw := res.Raw(i)
	hasLostSeal := res.Records[i].Seal == commitlog.Sealed && raw[len(raw)-1] == 0
	if p.fault != nil || !hasLostSeal && !res.Records[i].MayBeCut() {
		return
	}
	if r, err := p.reads.store.Message(ctx, p.wish.Topic, p.wish.QueueID, res.Offsets[i]); err != nil || !r.MayBeCut() {
		p.fault = cmp.Or(err, mappedfile.ErrFault)
	}
}

// fewRecords is how many records a pull reads without asking whether they are in memory.
const fewRecords = 32

// countToGet returns how many records to read. A large pull of old records must not load many more than it may send.
func (p *Pull) countToGet(ctx context.Context) int {
	c, o := p.reads, p.reads.settings()
	count, few := p.granted, max(fewRecords, o.CountOnDisk)
	if count <= few {
		return count
	}
	cached := c.cachedFrom(p.wish.Topic)
	if cached <= 0 {
		return count
	}
	first, _ := c.get(ctx, rocketstore.GetRequest{Topic: p.wish.Topic, QueueID: p.wish.QueueID, Offset: p.wish.From, Max: 1}) // the real read reports errors
	defer first.Release()
	if len(first.Records) > 0 && first.Records[0].PhysicalOffset < cached {
		return few
	}
	return count
}

// isPlain reports whether a read has simply gone through messages.
func isPlain(res *rocketstore.GetResult, err error) bool {
	return err == nil && (res.Status == rocketstore.Found || res.Status == rocketstore.NoMatchedMessage)
}

// keepOffset is a follower's answer to any other read. It never moves the consumer, because the leader may have the messages.
func keepOffset(offset int64, res *rocketstore.GetResult, err error) (Pulled, error) {
	if err == nil && offset >= res.Max {
		return Pulled{Status: NothingNew, Reason: res.Status.String(), Next: offset, Min: res.Min, Max: res.Max}, nil
	}
	return Pulled{}, refusal.Unavailable.Errorf("cannot read offset %d (%v); %s", offset, cmp.Or[any](err, res.Status), slaveRemark)
}

// maxSkips limits the damaged records that one pull skips.
const maxSkips = 800

// skipDamage moves the consumer past the unreadable records from an offset on.
func (c *Reads) skipDamage(ctx context.Context, get rocketstore.GetRequest, next int64) (Pulled, error) {
	skipped := Pulled{Status: Skipped, Reason: "messages cannot be read"}
	for range maxSkips {
		get.Offset = next
		res, err := c.get(ctx, get)
		skipped.Next, skipped.Min, skipped.Max, next = get.Offset, res.Min, res.Max, res.Next
		res.Release()
		if !errors.Is(err, rocketstore.ErrCorrupt) {
			return skipped, err
		}
	}
	return skipped, nil
}

// deliver passes on and counts the records that the consumer may read and that fit into one answer.
func (p *Pull) deliver(ctx context.Context, s *originFilter, all *rocketstore.GetResult, buffer []byte) (Pulled, error) {
	res, err := s.cut(ctx, *all)
	if err != nil {
		return Pulled{}, err
	}
	pulled := Pulled{Status: statusOf(res.Status, p.wish.From), Reason: res.Status.String(), Next: res.Next, Min: res.Min, Max: res.Max}
	if pulled.Status != Found {
		return pulled, nil
	}
	pulled.Records = buffer
	if p.selector == nil {
		p.deliverAll(ctx, &res, &pulled)
	} else if n := p.copySelected(ctx, s, all, &pulled); n > 0 {
		p.countPulled(n, len(pulled.Records), pulled.Next)
	} else {
		pulled.Status, pulled.Reason, pulled.Records = Skipped, rocketstore.NoMatchedMessage.String(), nil
	}
	return pulled, nil
}

func (p *Pull) countPulled(n, size int, next int64) {
	c, topic := p.reads, p.wish.Topic
	p.granted -= n
	c.owner.Served(p.queueKey(), p.asked, next, p.client)
	if strings.HasPrefix(topic, names.RetryPrefix) {
		c.owner.Jobs.RecordPulledRetries(p.group)
	}
	c.countPulled(p.group, p.Queue(), n, size)
	c.traffic.SetPullOffset(topic, p.group, p.wish.QueueID, next)
}

// countPulled counts messages that a consumer gets, and tells the hook.
func (c *state) countPulled(group string, q names.Queue, n, size int) {
	c.traffic.CountPulled(q.Topic, group, n, size)
	if c.pulled != nil {
		c.pulled(group, q.Topic, q.ID, n)
	}
}

// deliverAll sends the records that fit into an answer, or copies them into it. A follower always copies, because its read
// counts only if the store is still open afterwards.
func (p *Pull) deliverAll(ctx context.Context, res *rocketstore.GetResult, pulled *Pulled) {
	c := p.reads
	n, size := c.countFitting(p.wish.Topic, res, p.maxBytes), 0
	if n < len(res.Records) {
		pulled.Next = res.Offsets[n-1] + 1
	}
	records, ok := c.lists.Get().(*[][]byte)
	if !ok {
		records = new([][]byte)
	}
	for i := range n {
		*records = append(*records, res.Raw(i))
		size += len((*records)[i])
	}
	p.countPulled(n, size, pulled.Next)
	if pulled.Sent = p.send != nil && !c.follows() && p.send(pulled, *records, size); !pulled.Sent {
		pulled.Records = slices.Grow(pulled.Records, size)
		for i := range n {
			p.copyRecord(ctx, res, i, pulled)
		}
	}
	clear(*records)
	*records = (*records)[:0]
	c.lists.Put(records)
}

// cachedFrom returns the physical offset below which a topic's records count as read from disk.
func (c *Reads) cachedFrom(topic string) int64 {
	if c.isCompacted(topic) { // the records are already read, and their positions tell nothing about their age
		return 0
	}
	o := c.settings()
	_, end := c.store.Bounds()
	return end - o.Memory/100*int64(o.MemoryRatio)
}

// countFitting returns how many records fit into maxBytes and the limits for reads from disk.
func (c *Reads) countFitting(topic string, res *rocketstore.GetResult, maxBytes int) (n int) {
	o, cached, size := c.settings(), c.cachedFrom(topic), 0
	for n < len(res.Records) {
		size += len(res.Raw(n))
		if n > 0 && size > maxBytes {
			break
		}
		onDisk := res.Records[n].PhysicalOffset < cached
		n++
		if onDisk && (n >= o.CountOnDisk || size >= o.BytesOnDisk) {
			break
		}
	}
	return n
}

// statusOf maps the store's outcomes to a consumer's.
func statusOf(s rocketstore.GetStatus, offset int64) PullStatus {
	switch s {
	case rocketstore.Found:
		return Found
	case rocketstore.NoMatchedMessage, rocketstore.MessageWasRemoving:
		return Skipped
	case rocketstore.NoMatchedLogicQueue, rocketstore.NoMessageInQueue:
		if offset == 0 {
			return NothingNew
		}
		return Moved
	case rocketstore.OffsetOverflowOne:
		return NothingNew
	case rocketstore.OffsetTooSmall, rocketstore.OffsetOverflowBadly:
		return Moved
	}
	panic(fmt.Sprintf("broker: no code for store status %d", s))
}

// Queue returns the queue that is read.
func (p *Pull) Queue() names.Queue { return names.Queue{Topic: p.wish.Topic, ID: p.wish.QueueID} }
