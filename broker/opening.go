package broker

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/unread"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// logOpening logs what recovery did and what the store holds that this broker does not serve. Recovery reports a
// repair only once, so this log is the only trace of it.
func (b *Broker) logOpening(ctx context.Context) {
	log, r := b.opts.Logger, b.store.Report()
	log.Info("store opened", "dir", b.opts.Dir, "dialect", b.rules.Name, "cleanStop", !r.Unclean,
		"logStart", r.LogStart, "logEnd", r.LogEnd, "replayed", r.Dispatched)
	if r.TruncatedAt >= 0 {
		log.Warn("recovery cut the commit log", "offset", r.TruncatedAt, "bytes", r.CutBytes)
	}
	for _, w := range r.Warnings {
		log.Warn("recovery warning", "kind", w.Kind, "file", w.File, "offset", w.Offset, "text", w.Text)
	}
	for _, g := range r.Gaps {
		log.Warn("the commit log has a gap", "from", g.From, "to", g.To)
	}
	for _, l := range r.Lost {
		log.Warn("messages are lost", "topic", l.Topic, "queue", l.QueueID, "from", l.From, "to", l.To)
	}
	err := withDir(b.opts.Store.FS, b.opts.Dir, func(fsys mappedfile.FS) error {
		return errors.Join(b.logUnreadFiles(fsys), b.logTimedMessages(ctx, fsys))
	})
	if err != nil {
		log.Warn("cannot check the store for unsupported content", "err", err)
	}
}

// withDir calls f with fsys, or with the directory opened for reading if fsys is nil.
func withDir(fsys mappedfile.FS, dir string, f func(mappedfile.FS) error) error {
	if fsys != nil {
		return f(fsys)
	}
	fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{ReadOnly: true})
	if err != nil {
		return err
	}
	return errors.Join(f(fsys), fsys.(io.Closer).Close())
}

func (b *Broker) logUnreadFiles(fsys mappedfile.FS) error {
	var names []string
	for _, dir := range []string{".", "config"} {
		entries, err := fsys.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, e := range entries {
			if name := path.Join(dir, e.Name()); !isKnownFile(name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > 0 {
		b.opts.Logger.Warn("the store has files that this broker does not read; they stay unchanged", "files", names)
	}
	return nil
}

// isKnownFile reports whether the broker uses an entry of the store directory or of config/. Backups count as known.
func isKnownFile(name string) bool {
	switch name {
	case logFolder, recovery.QueueDir, recovery.IndexDir, recovery.CheckpointFile, recovery.AbortFile, recovery.LockFile,
		"transaction", "config", "config/topics.json", "config/subscriptionGroup.json",
		config.ConsumerOffsetsFile, config.LMQOffsetsFile, "config/delayOffset.json":
		return true
	case unread.CompactionDir: // every 5.x store has it, and the store warns if a topic uses it
		return true
	}
	return strings.HasPrefix(name, "config/rocketstore") || strings.HasPrefix(name, recovery.LostAndFound) || strings.HasSuffix(name, ".bak")
}

// maxTimerScan limits the records of systopic.Timer that a start reads.
const maxTimerScan = 1_000_000

func (b *Broker) logTimedMessages(ctx context.Context, fsys mappedfile.FS) error {
	const text = "timed messages are waiting, and this broker will not deliver them: run RocketMQ 5.x on the store to deliver them"
	first, end, err := b.bounds(ctx, systopic.Timer, 0)
	if err != nil || first == end {
		return err
	}
	from := max(first, end-maxTimerScan)
	n, err := b.countTimedMessages(fsys, from)
	switch {
	case err != nil:
		b.opts.Logger.Warn(text, "topic", systopic.Timer, "atMost", end-first)
	case from > first:
		b.opts.Logger.Warn(text, "topic", systopic.Timer, "atLeast", n, "atMost", n+from-first)
	case n > 0:
		b.opts.Logger.Warn(text, "topic", systopic.Timer, "messages", n)
	}
	return err
}

// countTimedMessages counts the messages from a queue offset on that the timer has neither delivered nor recalled.
func (b *Broker) countTimedMessages(fsys mappedfile.FS, from int64) (int64, error) {
	deliveredUntil, firstUnseen, err := readTimerCheckpoint(fsys)
	if err != nil {
		return 0, err
	}
	waiting := map[string]bool{} // by unique key, because the timer stores a message again every two days
	for r, err := range b.store.Messages(systopic.Timer, 0, from) {
		if err != nil {
			return 0, err
		}
		property := func(name string) string { return string(message.Lookup(r.Properties, name)) }
		if recalled := property("TIMER_DEL_UNIQKEY"); recalled != "" { // KEY or TOPIC+KEY
			delete(waiting, recalled[strings.LastIndexByte(recalled, '+')+1:])
			continue
		}
		due, err := strconv.ParseInt(property("TIMER_OUT_MS"), 10, 64)
		if err != nil || due >= deliveredUntil || r.QueueOffset >= firstUnseen {
			waiting[cmp.Or(property(message.PropertyUniqueKey), strconv.FormatInt(r.QueueOffset, 10))] = true
		}
	}
	return int64(len(waiting)), nil
}

// readTimerCheckpoint returns the timer's progress: a time in Unix milliseconds and a queue offset of systopic.Timer.
func readTimerCheckpoint(fsys mappedfile.FS) (deliveredUntil, firstUnseen int64, err error) {
	f, err := fsys.OpenFile("config/timercheck", os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	var head [24]byte
	_, err = f.ReadAt(head[:], 0)
	return int64(binary.BigEndian.Uint64(head[:])), int64(binary.BigEndian.Uint64(head[16:])), errors.Join(err, f.Close())
}
