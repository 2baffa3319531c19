package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// The reasons for which RocketMQ 5.3 does not start. No order of steps avoids them, because it wants the same names in two folders.
const (
	refusesRound  = "a round swaps its files"
	refusesOldest = "the oldest pair of files is half there"
)

// rocketMQ models how RocketMQ 5.3 starts after a kill, and what it then serves of queue 1 of the topic Prices.
// interop.TestRocketMQStartsAfterAKillInCompaction holds it against the real one.
type rocketMQ struct {
	fsys    mappedfile.FS
	refusal string
	broken  string            // it starts, but the queue does not work
	served  map[string]string // the last value of each key; nil unless the topic is compacted
}

func (r *rocketMQ) read(name string) []byte {
	b, _ := safefile.Read(r.fsys, name, 1<<20)
	return b
}

func (r *rocketMQ) names(dir string) (names []string, exists bool) {
	entries, err := r.fsys.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err == nil
}

func (r *rocketMQ) start() {
	var table config.Topics
	_, _ = config.Load(r.fsys, &table)
	topic, listed := table.Table.Get("Prices")
	isCompacted := listed && compactlog.IsCompacted(topic)
	logs, hasLogs := r.names(compactlog.LogRoot + "/Prices/1")
	units, hasUnits := r.names(compactlog.UnitRoot + "/Prices/1")
	if !isCompacted && (!hasLogs || !hasUnits) {
		return
	}
	copies := r.load(logs, units)
	switch {
	case r.refusal != "" && (!hasLogs || !hasUnits):
		r.refusal, r.broken = "", "it loads the queue only later, and fails then"
	case r.refusal == "" && isCompacted:
		copies = r.replay(copies)
		r.served = map[string]string{}
		if topic.ReadQueues <= 1 {
			return // it refuses the pulls
		}
		for _, c := range copies {
			r.served[string(compactlog.Key(&c))] = string(c.Body)
		}
	}
}

// load returns the records that the units lead to.
func (r *rocketMQ) load(logs, units []string) (copies []commitlog.Record) {
	if slices.Contains(logs, "0-unfinished-round") {
		r.refusal = refusesRound
		return nil
	}
	for _, name := range units {
		log, n := r.read(compactlog.LogRoot+"/Prices/1/"+name), len(copies)
		start, _ := mappedfile.ParseSegmentName(name)
		for b := range slices.Chunk(r.read(compactlog.UnitRoot+"/Prices/1/"+name), compactlog.UnitSize) {
			u, ok := compactlog.DecodeUnit(b)
			if !ok || log == nil {
				break
			}
			record, err := commitlog.Decode(log[u.Position-start:])
			copies = append(copies, record)
			if err != nil || record.QueueOffset != u.QueueOffset {
				r.broken = "a unit leads to other bytes"
			}
		}
		if len(copies) == n && log != nil {
			r.broken = "it goes on after an empty pair, where pulls get stuck"
		}
	}
	if len(copies) > 0 { // it deletes the log files after the last unit
		logs = slices.DeleteFunc(logs, func(name string) bool { return name > units[len(units)-1] })
	}
	if !slices.Equal(logs, units) {
		r.refusal = refusesOldest
		if len(logs) != len(units)+1 || !slices.Equal(logs[1:], units) {
			r.refusal = fmt.Sprintf("the log files %v do not match the queue files %v", logs, units)
		}
	}
	return copies
}

// replay copies the new messages, from the last segment on that begins before the checkpoint.
func (r *rocketMQ) replay(copies []commitlog.Record) []commitlog.Record {
	checkpoint, _, _ := recovery.ReadCheckpoint(r.fsys)
	segments, _ := r.names("commitlog")
	var records []commitlog.Record
	for _, name := range segments {
		start, _ := mappedfile.ParseSegmentName(name)
		for s := commitlog.NewBytesScanner(name, start, r.read("commitlog/"+name)); s.Next(); {
			if s.Offset() == start && s.Record().StoreTimestamp <= checkpoint.Min(dialect.V53()) {
				records = nil
			}
			records = append(records, *s.Record())
		}
	}
	for _, record := range records {
		if string(record.Topic) == "Prices" && (len(copies) == 0 || record.QueueOffset > copies[len(copies)-1].QueueOffset) {
			copies = append(copies, record)
		}
	}
	return copies
}

// everyKill lets the model start on the files after each change of them.
type everyKill struct {
	*rocketstore.Store
	t     *testing.T
	clock atomic.Int64

	mu       sync.Mutex // held during a change of the files
	sent     [][2]string
	acked    int
	removed  int // so many messages may be missing
	states   int
	refusals map[string]bool
}

func newEveryKill(t *testing.T) *everyKill {
	k, files, o := &everyKill{t: t, refusals: map[string]bool{}}, memfs.New(), small()
	k.clock.Store(time.Now().UnixMilli())
	o.Dialect, o.NoIndex, o.Write, o.Now = "5.3", true, mappedfile.Pwrite, k.clock.Load
	o.FS = faultfs.Wrap(files, func(c faultfs.Call) error {
		if !slices.Contains([]faultfs.Op{faultfs.Mkdir, faultfs.Rename, faultfs.Remove, faultfs.Write, faultfs.Truncate}, c.Op) {
			return c.Do()
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		err := c.Do()
		if name := path.Join(c.Name, c.NewName); !strings.Contains(name, "consumequeue") && !strings.Contains(name, "/keys") {
			k.judge(files, fmt.Sprintf("%s %s %s", c.Op, c.Name, c.NewName))
		}
		return err
	})
	smallCompaction(o)
	k.Store = open(t, "", o)
	return k
}

func (k *everyKill) judge(files mappedfile.FS, step string) {
	r := &rocketMQ{fsys: files}
	r.start()
	k.states++
	if r.refusal != "" {
		k.refusals[r.refusal] = true
		return
	}
	right := r.served == nil
	for n := k.acked; n <= len(k.sent) && !right; n++ {
		want, got := map[string]string{}, maps.Clone(r.served)
		for i, m := range k.sent[:n] {
			want[m[0]] = m[1]
			if i < k.removed && got[m[0]] == "" {
				want[m[0]] = ""
			}
		}
		for _, values := range []map[string]string{want, got} {
			maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
		}
		right = maps.Equal(want, got)
	}
	if (r.broken != "" || !right) && !k.t.Failed() {
		k.t.Errorf("after %s, with %d messages: %s; RocketMQ serves %v", step, k.acked, r.broken, r.served)
	}
}

func (k *everyKill) locked(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

func (k *everyKill) send(n int) {
	for range n {
		key, value := valueAt(int64(len(k.sent)))
		if value != "" {
			value += strings.Repeat(".", 200)
		}
		k.clock.Add(1000)
		k.locked(func() { k.sent = append(k.sent, [2]string{key, value}) })
		_, err := k.Put(k.t.Context(), msg("Prices", 1, value, "tag", key))
		require.NoError(k.t, err)
		k.locked(func() { k.acked++ })
	}
}

// during runs an action, and checks why RocketMQ would refuse to start after a kill in it.
func (k *everyKill) during(action func(context.Context) error, refusals ...string) {
	k.t.Helper()
	before := 0
	k.locked(func() { before = k.states })
	require.NoError(k.t, action(k.t.Context()))
	k.locked(func() {
		require.Greater(k.t, k.states, before)
		require.ElementsMatch(k.t, refusals, slices.Collect(maps.Keys(k.refusals)))
		clear(k.refusals)
	})
}

func (k *everyKill) sendAndCopy(n int) func(context.Context) error {
	return func(ctx context.Context) error {
		k.send(n)
		_, end := k.Bounds()
		return errors.Join(k.WaitDispatched(ctx, end), k.Checkpoint(ctx))
	}
}

func (k *everyKill) setCompacted(context.Context) error { return k.SetCompacted("Prices") }

func TestAfterAKillInCompactionRocketMQServesTheLastValuesOrDoesNotStart(t *testing.T) {
	for _, older := range []int{0, 50} {
		t.Run(strconv.Itoa(older)+" older messages", func(t *testing.T) {
			k := newEveryKill(t)
			if older > 0 {
				k.during(k.sendAndCopy(older))
				k.during(k.setCompacted, refusesOldest)
			} else {
				k.during(k.setCompacted)
				k.during(k.sendAndCopy(3), refusesOldest)
			}
			k.during(k.sendAndCopy(40))
			k.during(func(ctx context.Context) error {
				_, err := k.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
				return err
			})
			k.during(func(ctx context.Context) error { return k.Compact(ctx, "Prices") }, refusesRound)
			k.during(k.sendAndCopy(25))
			if older > 0 {
				k.locked(func() { k.removed = k.acked - 20 })
				k.during(func(ctx context.Context) error {
					return errors.Join(k.Trim(ctx, "Prices", 1, int64(k.removed)), k.Compact(ctx, "Prices"))
				}, refusesOldest, refusesRound)
			}
			k.during(func(ctx context.Context) error { return k.DeleteTopic(ctx, "Prices") })
		})
	}
}
