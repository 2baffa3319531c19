package storetest

import (
	"crypto/md5"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// bodyOf reads the body of a golden record from its segment.
func bodyOf(t *testing.T, dir string, r *golden.Record) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(r.File)))
	require.NoError(t, err)
	start, ok := mappedfile.ParseSegmentName(filepath.Base(r.File))
	require.True(t, ok)
	at := r.PhysicalOffset - start + 88 // IPv4
	body := b[at : at+int64(r.BodyLength)]
	sum := md5.Sum(body)
	require.Equal(t, r.BodyMD5, hex.EncodeToString(sum[:]))
	return body
}

// onHeap copies a directory.
func onHeap(t *testing.T, dir string) *memfs.FS {
	t.Helper()
	fsys := memfs.New()
	require.NoError(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		inside, relErr := filepath.Rel(dir, name)
		if err = errors.Join(err, relErr); err != nil || d.IsDir() {
			return errors.Join(err, fsys.MkdirAll(filepath.ToSlash(inside), 0o750))
		}
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		f, err := fsys.OpenFile(filepath.ToSlash(inside), os.O_RDWR|os.O_CREATE, 0o640)
		require.NoError(t, err)
		_, err = f.WriteAt(b, 0)
		return errors.Join(err, f.Close())
	}))
	return fsys
}

// storedProgress reads consumerOffset.json as text.
func storedProgress(t *testing.T, fsys *memfs.FS, topic string) int64 {
	t.Helper()
	f, err := fsys.OpenFile("config/consumerOffset.json", os.O_RDONLY, 0)
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	text := make([]byte, size)
	_, err = f.ReadAt(text, 0)
	require.NoError(t, err)
	found := regexp.MustCompile(`"` + topic + `@CID_RMQ_SYS_TRANS":\{0:(\d+)`).FindSubmatch(text)
	if found == nil {
		return 0
	}
	n, err := strconv.ParseInt(string(found[1]), 10, 64)
	require.NoError(t, err)
	return n
}

// halfModel computes the open transactions of a half-topic store from the real decoder's records and the stored
// progress.
func halfModel(t *testing.T, fsys *memfs.FS, dir string, records []golden.Record) []golden.OpenTransaction {
	t.Helper()
	halvesFrom, opsFrom := storedProgress(t, fsys, names.HalfTopic), storedProgress(t, fsys, names.OpTopic)
	named, newest := map[string]bool{}, map[string]int64{}
	key := func(r *golden.Record) string {
		return r.Properties[message.PropertyUniqueKey] + " " + r.Properties[message.PropertyProducerGroup]
	}
	for i := range records {
		switch r := &records[i]; {
		case r.Topic == names.OpTopic && r.QueueOffset >= opsFrom:
			for n := range strings.SplitSeq(string(bodyOf(t, dir, r)), ",") {
				named[n] = true
			}
		case r.Topic == names.HalfTopic:
			newest[key(r)] = r.QueueOffset
		}
	}
	open := []golden.OpenTransaction{}
	for i := range records {
		r := &records[i]
		if r.Topic != names.HalfTopic || r.QueueOffset < halvesFrom || newest[key(r)] != r.QueueOffset ||
			named[strconv.FormatInt(r.QueueOffset, 10)] || named[r.Properties[message.PropertyPreparedQueueOffset]] {
			continue
		}
		open = append(open, golden.OpenTransaction{PhysicalOffset: r.PhysicalOffset, Number: r.QueueOffset})
	}
	return open
}

// The open transactions of real 4.9.7 and 5.3.3 stores are found exactly, even with outdated progress. They survive a
// clean stop and a kill.
func TestGoldenHalfTopicsHaveTheirOpenTransactions(t *testing.T) {
	stores := 0
	for _, name := range golden.Names("4.9.7", "5.3.3") {
		exp := golden.Load(t, name)
		if !slices.ContainsFunc(exp.Records(), func(r golden.Record) bool { return r.Topic == names.HalfTopic }) {
			continue
		}
		if filepath.Base(name) == "abort-badcrc" {
			continue // not opened for writing: TestGoldenStoresOpenComplete
		}
		stores++
		t.Run(name, func(t *testing.T) {
			if !strings.HasSuffix(name, "/clean") {
				longtest.Only(t)
			}
			t.Parallel()
			dir := golden.Unpack(t, name)
			fsys := onHeap(t, dir)
			want := halfModel(t, fsys, dir, wholePrefix(exp.Records()))
			require.NotEmpty(t, want)
			if !strings.Contains(name, "missing-cq") { // where only recovery makes the queues
				s := open(t, "", &rocketstore.Options{FS: fsys, ReadOnly: true})
				require.Equal(t, want, openSet(t, s))
				require.NoError(t, s.Close(t.Context()))
			}
			o := &rocketstore.Options{FS: fsys, HoldDelayed: true, NoIndex: true}
			for range 2 {
				s := open(t, "", o)
				require.Equal(t, want, openSet(t, s))
				require.NoError(t, s.Close(t.Context()))
			}
			require.Equal(t, want[0].Number, storedProgress(t, fsys, names.HalfTopic))
			s := open(t, "", o)
			require.Equal(t, want, openSet(t, s))
			for i, tx := range want {
				_, err := s.EndTransaction(t.Context(), rocketstore.TransactionEnd{
					ProducerGroup: "GoldenTxGroup", PreparedOffset: tx.PhysicalOffset, Number: tx.Number, Commit: i%2 == 0,
				})
				require.NoError(t, err)
				require.Len(t, openSet(t, s), len(want)-i-1)
			}
			require.NoError(t, s.Abandon())
			s = open(t, "", o)
			require.Empty(t, openSet(t, s))
			require.NoError(t, s.Close(t.Context()))
		})
	}
	require.GreaterOrEqual(t, stores, 8)
}

// stored is the part of a record that does not depend on its position. Properties compare as a set.
type stored struct {
	record     commitlog.Record
	body       string
	topic      string
	properties map[string]string
}

func compared(r *commitlog.Record) stored {
	c := stored{*r, string(r.Body), string(r.Topic), message.Properties(r.Properties).Map()}
	c.record.Body, c.record.Topic, c.record.Properties = nil, nil, nil
	c.record.PhysicalOffset, c.record.QueueOffset, c.record.PreparedTransactionOffset, c.record.StoreTimestamp = 0, 0, 0, 0
	return c
}

// goldenMessage is the message as the client of the golden store sent it, from its half record.
func goldenMessage(t *testing.T, dir string, r *golden.Record) *message.Message {
	t.Helper()
	queue, err := strconv.Atoi(r.Properties[message.PropertyRealQueueID])
	require.NoError(t, err)
	m := &message.Message{
		Topic: r.Properties[message.PropertyRealTopic], QueueID: int32(queue), Flag: r.Flag, SysFlag: message.SysFlag(r.SysFlag) | message.FlagPrepared,
		BornTimestamp: r.BornTimestamp, BornHost: message.HostFrom(r.BornHost), StoreHost: message.HostFrom(r.StoreHost),
		ReconsumeTimes: r.ReconsumeTimes, Body: bodyOf(t, dir, r),
	}
	for _, name := range slices.Sorted(maps.Keys(r.Properties)) {
		switch name {
		case message.PropertyRealTopic, message.PropertyRealQueueID, message.PropertyTransactionID:
		default:
			m.Properties, err = m.Properties.Set(name, r.Properties[name])
			require.NoError(t, err)
		}
	}
	return m
}

func recordAt(t *testing.T, s *rocketstore.Store, offset int64) stored {
	t.Helper()
	for r, err := range (*assembly.Store)(s).Records(offset) {
		require.NoError(t, err)
		return compared(r)
	}
	t.Fatalf("no record at %d", offset)
	return stored{}
}

// Half, op and commit records equal those of real 4.9.7 and 5.3.3 brokers.
func TestHalfOpAndCommitRecordsAreTheRealOnes(t *testing.T) {
	for version, line := range map[string]string{"4.9.7": "4.9", "5.3.3": "5.3"} {
		t.Run(version, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-"+version+"/clean")
			theirs := open(t, dir, &rocketstore.Options{ReadOnly: true})
			ours := inMemory(t, memfs.New(), line, withJavasBytes)
			commits, records := 0, golden.Load(t, "rocketmq-"+version+"/clean").Records()
			halves := make(map[int64]*golden.Record)
			for i := range records {
				r := &records[i]
				if r.Topic == names.HalfTopic && r.Properties[message.PropertyTransactionCheckTimes] == "" {
					halves[r.PhysicalOffset] = r
				}
				half := halves[r.PreparedTransactionOffset]
				if half == nil || message.SysFlag(r.SysFlag).Transaction() != message.FlagCommit {
					continue
				}
				put, err := ours.Put(t.Context(), goldenMessage(t, dir, half))
				require.NoError(t, err)
				require.Equal(t, recordAt(t, theirs, half.PhysicalOffset), recordAt(t, ours, put.PhysicalOffset))
				end, err := ours.EndTransaction(t.Context(), rocketstore.TransactionEnd{
					ProducerGroup: half.Properties["PGROUP"], PreparedOffset: put.PhysicalOffset, Number: put.QueueOffset, Commit: true,
				})
				require.NoError(t, err)
				require.Equal(t, recordAt(t, theirs, r.PhysicalOffset), recordAt(t, ours, end.PhysicalOffset))
				m, err := (*assembly.Store)(ours).MessageAt(end.PhysicalOffset)
				require.NoError(t, err)
				require.Equal(t, put.PhysicalOffset, m.PreparedTransactionOffset)
				commits++
			}
			require.GreaterOrEqual(t, commits, 3)
			var op, realOp *stored
			for r, err := range ours.Messages(names.OpTopic, 0, 0) {
				require.NoError(t, err)
				require.Equal(t, strconv.FormatInt(r.QueueOffset, 10), string(r.Body)) // the halves were ended in order
				c := compared(&r)
				op = &c
			}
			for r, err := range theirs.Messages(names.OpTopic, 0, 0) {
				require.NoError(t, err)
				c := compared(&r)
				realOp = &c
			}
			for _, c := range []*stored{op, realOp} { // only a number, its length and the clock differ
				c.body, c.record.Size, c.record.BodyCRC, c.record.BornTimestamp = "", 0, 0, 0
				require.Equal(t, c.record.StoreHost, c.record.BornHost)
			}
			require.Equal(t, realOp, op)
		})
	}
}
