package simulation

import (
	"bytes"
	"errors"
	"flag"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

var allWindows = flag.Bool("sim.windows", false, "give every history the file rules of Windows")

// systemOf returns the rules of the disk of a seed: those of Windows, macOS or Linux.
func systemOf(seed uint64) faultfs.Rules {
	windows := *allWindows || seed%23 == 6 || seed%23 == 16
	return faultfs.Rules{IgnoreCase: windows || seed%23 == 12, WindowsNames: windows, PinOpenFiles: windows}
}

// files returns power as the store sees it. The caller holds mu.
func (d *disk) files() mappedfile.FS {
	if d.rules == (faultfs.Rules{}) {
		return d.power
	}
	if d.ruled == nil {
		d.ruled = faultfs.WithRules(d.power, d.rules)
	}
	return d.ruled
}

func (d *disk) PinsOpenFiles() bool { return d.rules.PinOpenFiles }

func systemOperations() []operation {
	return []operation{
		{"put a name without a folder", 4, (*world).putFolderless},
		{"expire held records", 3, func(w *world) { defer w.holdRecords()(); w.expire() }},
	}
}

// putFolderless uses a forbidden name, or another spelling of a topic that has a message or waits for one.
func (w *world) putFolderless() {
	var topics []string
	if w.disk.rules.WindowsNames {
		topics = append(topics, "a|b", "NUL")
	}
	for _, r := range w.model.live() {
		s := w.model.sent[r.Flag]
		if s == nil || s.kind == recall || s.Topic == droppedQueue.topic {
			continue
		}
		mayBeFree := w.model.ends.everLost && r.PhysicalOffset < w.model.deletedAt(s.Topic) // a deleted topic needs no new folder
		if !mayBeFree {
			topics = append(topics, strings.ToUpper(s.Topic))
		}
	}
	if len(topics) == 0 || !w.healthy() {
		return
	}
	m := &message.Message{Topic: pick(w, topics...)}
	pick(w, func() {}, func() { m.SetDelayLevel(1) }, func() { m.SetDeliverAt(time.UnixMilli(w.now() + 5000)) })()
	w.say("%s %q", m.Topic, m.Properties)
	if _, err := w.store.Put(w.ctx, m); !errors.Is(err, rocketstore.ErrMessageIllegal) && w.ok("put", err) {
		fail("the store accepts the topic %s, which can have no folder", m.Topic)
	}
}

// holdRecords borrows the records of a queue, if that could pin their files. They must be unchanged at their release.
func (w *world) holdRecords() (release func()) {
	if !w.disk.rules.PinOpenFiles {
		return func() {}
	}
	q := w.drawQueue()
	info, _ := w.store.Queue(q.topic, q.id)
	res, _ := w.store.Get(w.ctx, rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Offset: info.Min, Max: 500}) // other steps judge reads
	held := func() (all []byte) {
		for i := range res.Records {
			all = append(all, res.Raw(i)...)
		}
		return all
	}
	before := held()
	w.say("a reader holds %d records of %v", len(res.Records), q)
	return func() {
		defer res.Release()
		if !bytes.Equal(before, held()) {
			fail("the held records of %v have changed", q)
		}
	}
}
