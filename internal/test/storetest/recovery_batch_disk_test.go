package storetest

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// unrestarted is a disk whose system never restarts, so that no power cut explains damage.
type unrestarted struct{ mappedfile.FS }

func (unrestarted) BootID() string { return "the only boot" }

// handLog is a killed store whose log a test continues by hand.
type handLog struct {
	t     *testing.T
	fs    *memfs.FS
	o     *rocketstore.Options
	plain int   // messages in topic A before the first batch
	end   int64 // of the records laid out so far
	next  map[string]int64
}

const (
	handSegment = 4096
	handTime    = 5_000_000
)

func newHandLog(t *testing.T, dialect string, plain int) *handLog {
	h := &handLog{t: t, fs: memfs.New(), o: small(), plain: plain, next: map[string]int64{"A0": int64(plain)}}
	h.o.FS, h.o.Dialect, h.o.SegmentSize, h.o.StateSegmentSize, h.o.RedoSegmentSize = unrestarted{h.fs}, dialect, handSegment, 240, 200
	h.o.FlushEvery, h.o.CheckpointEvery, h.o.HoldDelayed, h.o.Recovery.VerifyBytes = time.Hour, time.Hour, true, 1
	h.o.Now = func() int64 { return handTime }
	s := h.open()
	for range plain {
		_, err := s.Put(t.Context(), msg("A", 0, strings.Repeat("p", 500), "tag", "key"))
		require.NoError(t, err)
	}
	_, h.end = s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), h.end))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())
	return h
}

func (h *handLog) open() *rocketstore.Store { h.t.Helper(); return open(h.t, "", h.o) }

func (h *handLog) readOnly() *rocketstore.Store {
	o := *h.o
	o.ReadOnly = true
	return open(h.t, "", &o)
}

// handRecord is a record and the end of the record before it. A blank lies in between if they differ.
type handRecord struct {
	commitlog.Record
	after int64
}

func (r *handRecord) end() int64 { return r.PhysicalOffset + int64(r.EncodedSize()) }

// lay gives a record the next place in the log and in its queue. It writes nothing.
func (h *handLog) lay(topic string, id int32, body []byte) handRecord {
	key := fmt.Sprint(topic, id)
	r := handRecord{commitlog.Record{
		Magic: commitlog.MagicV1, Topic: []byte(topic), QueueID: id, QueueOffset: h.next[key], StoreTimestamp: handTime, Body: body, PhysicalOffset: h.end,
	}, h.end}
	if topic != names.BatchTopic {
		r.Properties = []byte("TAGS\x01tag\x02KEYS\x01key\x02")
	}
	if left := handSegment - h.end%handSegment; int64(r.EncodedSize())+commitlog.BlankSize > left {
		r.PhysicalOffset += left
	}
	h.end = r.end()
	h.next[key]++
	return r
}

// layBatch lays out a head, a message for each letter of topics, and a trailer if a dot ends them.
func (h *handLog) layBatch(topics string) []handRecord {
	all, size := []handRecord{h.lay(names.BatchTopic, batchlog.HeadQueue, make([]byte, batchlog.HeadSize))}, 0
	for _, topic := range topics {
		if topic == '.' {
			trailer := batchlog.Trailer{Offsets: []batchlog.Offset{{Topic: "A", Group: "mover", Offset: 1, Before: -1}}}
			all = append(all, h.lay(names.BatchTopic, batchlog.TrailerQueue, trailer.AppendTo(nil)))
		} else {
			all = append(all, h.lay(string(topic), 0, []byte(strings.Repeat("b", 900))))
		}
		size += all[len(all)-1].EncodedSize()
	}
	all[0].Body = batchlog.AppendHead(nil, len(topics), size)
	return all
}

func (h *handLog) patch(at int64, b []byte) {
	name := "commitlog/" + mappedfile.SegmentName(at-at%handSegment)
	if f, err := h.fs.OpenFile(name, 0, 0); err == nil {
		require.NoError(h.t, f.Close())
	} else {
		require.ErrorIs(h.t, err, fs.ErrNotExist)
		require.NoError(h.t, h.fs.MkdirAll(path.Dir(name), 0o750))
		require.NoError(h.t, h.fs.WriteFile(name, make([]byte, handSegment)))
	}
	overwrite(h.t, h.fs, name, at%handSegment, b)
}

// writeStart writes the blank before a record, and the record's first n bytes.
func (h *handLog) writeStart(r handRecord, n int) {
	if r.after < r.PhysicalOffset {
		h.patch(r.after, commitlog.AppendBlank(nil, int(r.PhysicalOffset-r.after)))
	}
	r.BodyCRC = message.CRC(r.Body)
	if n > 0 {
		h.patch(r.PhysicalOffset, r.AppendTo(nil)[:n])
	}
}

func (h *handLog) write(records ...handRecord) {
	for _, r := range records {
		h.writeStart(r, r.EncodedSize())
	}
}

// Programs that may have had a store since a batch was written.
const (
	byNobody         = "nobody"
	byOlderClosed    = "an older release that closed it"
	byOlderKilled    = "an older release that was killed"
	byRocketMQClosed = "RocketMQ that stopped cleanly"
	byRocketMQKilled = "RocketMQ that was killed"
)

// serve dispatches the log as a program does that knows no batches. Meanwhile the head has an unknown version.
func (h *handLog) serve(head handRecord, by string) {
	if by == byNobody {
		return
	}
	marker, masked := h.files()[layout.Marker], head
	masked.Body = make([]byte, batchlog.HeadSize)
	h.write(masked)
	s := h.open()
	if by == byOlderClosed || by == byRocketMQClosed {
		require.NoError(h.t, s.Close(h.t.Context()))
	} else {
		require.NoError(h.t, s.Abandon())
	}
	h.write(head)
	if by == byRocketMQClosed || by == byRocketMQKilled {
		require.NoError(h.t, h.fs.WriteFile(layout.Marker, []byte(marker)))
	}
}

func (h *handLog) files() map[string]string {
	files, err := diskContents(h.fs)
	require.NoError(h.t, err)
	return files
}

// kept counts the whole bodies of batch messages in lost+found.
func (h *handLog) kept() (n int) {
	for name, b := range h.files() {
		if strings.HasPrefix(name, "lost+found/") {
			n += strings.Count(b, strings.Repeat("b", 900))
		}
	}
	return n
}

// shown counts the messages of some one-letter topics in queues, index and log.
func (h *handLog) shown(s *rocketstore.Store, topics string) (n [3]int) {
	h.t.Helper()
	for _, topic := range topics {
		for _, err := range s.Messages(string(topic), 0, 0) {
			require.NoError(h.t, err)
			n[0]++
		}
		for _, err := range s.Query(h.t.Context(), rocketstore.QueryRequest{Topic: string(topic), Key: "key"}) {
			require.NoError(h.t, err)
			n[1]++
		}
	}
	start, _ := s.Bounds()
	for r, err := range (*assembly.Store)(s).Records(start) {
		require.NoError(h.t, err)
		if strings.Contains(topics, string(r.Topic)) {
			n[2]++
		}
	}
	return n
}
