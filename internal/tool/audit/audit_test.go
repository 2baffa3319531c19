package audit_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/audit"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// store is a directory that a test harms.
type store struct {
	*testing.T
	dir, tiered string
}

// unpacked holds the real stores without their timer files, which take most of the time to unpack.
var unpacked = map[string]fstest.MapFS{}

func unpack(t *testing.T, name string) store {
	t.Helper()
	if unpacked[name] == nil {
		from, files := os.DirFS(golden.Unpack(t, name)), fstest.MapFS{}
		require.NoError(t, fs.WalkDir(from, ".", func(file string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() && !strings.Contains(file, "timer") {
				files[file] = new(fstest.MapFile)
				files[file].Data, err = fs.ReadFile(from, file)
			}
			return err
		}))
		unpacked[name] = files
	}
	s := store{T: t}.sibling()
	require.NoError(t, os.CopyFS(s.dir, unpacked[name]))
	return s
}

func logFile(start int64) string {
	return compactlog.LogRoot + "/AmberPrices/0/" + mappedfile.SegmentName(start)
}

func unitFile(start int64) string {
	return compactlog.UnitRoot + "/AmberPrices/0/" + mappedfile.SegmentName(start)
}

const brokerFolder = "tiered/1cfb8c9b_GoldenCluster/golden-broker/"

func uploaded(kind tiered.Kind, start int64) string {
	if kind == tiered.Keys {
		return brokerFolder + "rmq_sys_INDEX/0/INDEX/" + tiered.FileName(start)
	}
	return brokerFolder + "AmberOrders/0/" + string(kind) + "/" + tiered.FileName(start)
}

func (s store) path(name string) string  { return filepath.Join(s.dir, name) }
func (s store) cut(name string, n int64) { require.NoError(s, os.Truncate(s.path(name), n)) }
func (s store) move(from, to string)     { require.NoError(s, os.Rename(s.path(from), s.path(to))) }

func (s store) edit(name string, change func([]byte) []byte) {
	b, _ := os.ReadFile(s.path(name))
	require.NoError(s, os.MkdirAll(filepath.Dir(s.path(name)), 0o750))
	require.NoError(s, os.WriteFile(s.path(name), change(b), 0o640))
}

func (s store) flip(name string, at int) {
	s.edit(name, func(b []byte) []byte { b[at] ^= 1; return b })
}

func (s store) replace(name, old, fresh string) {
	s.edit(name, func(b []byte) []byte { return bytes.Replace(b, []byte(old), []byte(fresh), 1) })
}

func (s store) remove(names ...string) {
	for _, name := range names {
		require.NoError(s, os.RemoveAll(s.path(name)))
	}
}

func (s store) inspect() *read.Dir {
	d, err := read.Open(os.DirFS(s.dir))
	require.NoError(s, err)
	d.TieredDir = s.tiered
	return d
}

// faults returns the sorted kinds of a check's warnings and errors.
func (s store) faults() (kinds []finding.Kind) {
	for f, err := range check.Run(s.Context(), s.inspect(), check.Options{}) {
		require.NoError(s, err)
		_, todo := f.Advice(remedy.Store{})
		if f.Severity != finding.Info {
			s.Log(f)
			require.NotEmpty(s, todo)
			kinds = append(kinds, f.Kind)
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

func (s store) fs() mappedfile.FS {
	return ostest.OpenDir(s, s.dir, nil)
}

func (s store) repair(do func(*repair.Repair) (*repair.Journal, error)) *repair.Journal {
	r, err := repair.Open(s.fs())
	require.NoError(s, err)
	j, err := do(r)
	require.NoError(s, err)
	require.NoError(s, r.Close())
	return j
}

func (s store) rewriteLogs(r *repair.Repair) (*repair.Journal, error) {
	return r.Compaction(s.Context())
}

func (s store) with(use func(*rocketstore.Store)) {
	opened, err := rocketstore.Open(s.dir, &rocketstore.Options{TieredDir: s.tiered})
	require.NoError(s, err)
	use(opened)
	require.NoError(s, opened.Close(s.Context()))
}

// served lists what consumers get of the topics of the two real stores.
func (s store) served() (messages []string) {
	s.with(func(opened *rocketstore.Store) {
		for _, topic := range []string{"AmberPrices", "AmberOrders", "AmberAudit"} {
			for id := range int32(2) {
				for r, err := range opened.Messages(topic, id, 0) {
					require.NoError(s, err)
					messages = append(messages, fmt.Sprint(topic, id, r.QueueOffset, r.BodyCRC, r.Flag))
				}
			}
		}
	})
	return messages
}

func keyed(topic string, id int32, key, body string) *message.Message {
	return &message.Message{Topic: topic, QueueID: id, Body: []byte(body), Properties: message.Properties("KEYS\x01" + key)}
}

func TestRealStoresHaveNoFinding(t *testing.T) {
	topics := map[string]string{golden.Compacted: "AmberPrices", golden.Tiered: "AmberOrders"}
	for name, want := range map[string][2]int64{golden.Compacted: {74, 0}, golden.Tiered: {0, 128}} {
		s, stats := unpack(t, name), new(check.Stats)
		s.replace("config/consumerOffset.json", `"offsetTable":{}`, `"offsetTable":{"`+topics[name]+`@CID_RMQ_SYS_X":{0:1}}`)
		for f, err := range check.Run(t.Context(), s.inspect(), check.Options{Stats: stats}) {
			require.NoError(t, err)
			t.Error(f)
		}
		require.Equal(t, want, [2]int64{stats.Compacted, stats.Tiered})
	}
}

func TestFaultsOfCompactionAreFoundAndRepaired(t *testing.T) {
	longtest.Only(t)
	all := unpack(t, golden.Compacted).served()
	for name, tt := range map[string]struct {
		kind finding.Kind
		lost int
		harm func(store)
	}{
		"old body":        {finding.BadCompactedRecord, 1, func(s store) { s.flip(logFile(0), 90) }},
		"new magic":       {finding.BadCompactedRecord, 0, func(s store) { s.flip(logFile(36432), 5) }},
		"flag":            {finding.CompactionDiffers, 0, func(s store) { s.flip(logFile(36432), 19) }},
		"unit":            {finding.BadCompactedUnits, 0, func(s store) { s.flip(unitFile(0), 46+7) }},
		"unit's offset":   {finding.BadCompactedRecord, 0, func(s store) { s.flip(unitFile(0), 35) }},
		"record's offset": {finding.BadCompactedRecord, 0, func(s store) { s.flip(logFile(0), 25) }},
		"overlap":         {finding.BadCompactedUnits, 0, func(s store) { s.flip(unitFile(43056), 35) }},
		"tags code":       {finding.BadCompactedUnits, 0, func(s store) { s.flip(unitFile(0), 19) }},
		"no queue file":   {finding.BadCompactedUnits, 0, func(s store) { s.remove(unitFile(3312)) }},
		"short log":       {finding.BadCompactionLog, 0, func(s store) { s.cut(logFile(36432), 1000) }},
		"no first pair":   {finding.BadCompactionLog, 9, func(s store) { s.remove(logFile(0), unitFile(0)) }},
		"no last pair":    {finding.NotCopied, 0, func(s store) { s.remove(logFile(43056), unitFile(43056)) }},
		"never copied":    {finding.NotCopied, 0, func(s store) { s.remove(logFile(33120), unitFile(33120)) }},
		"no queue":        {finding.BadCompactionLog, 13, func(s store) { s.remove(compactlog.LogRoot+"/AmberPrices/1", compactlog.UnitRoot+"/AmberPrices/1") }},
		"position":        {finding.BadPositions, 0, func(s store) { s.cut(compactlog.PositionFile, 9) }},
		"killed in round": {finding.UnfinishedRound, 0, func(s store) { s.move(logFile(0), logFile(0)+".delete") }},
	} {
		t.Run(name, func(t *testing.T) {
			s := unpack(t, golden.Compacted)
			tt.harm(s)
			require.Contains(t, s.faults(), tt.kind)
			s.repair(s.rewriteLogs)
			require.Empty(t, s.faults())
			got := s.served()
			require.Subset(t, all, got)
			require.Equal(t, tt.lost, len(all)-len(got))
		})
	}
}

func TestADroppedRecordIsListedAndKept(t *testing.T) {
	s := unpack(t, golden.Compacted)
	s.flip(logFile(0), 90)
	dry := s.repair(func(r *repair.Repair) (*repair.Journal, error) { r.DryRun = true; return s.rewriteLogs(r) })
	require.NoDirExists(t, s.path("lost+found"))
	require.Equal(t, dry.Lost, s.repair(s.rewriteLogs).Lost)
	require.Len(t, dry.Lost, 1)
	require.EqualValues(t, 3, dry.Lost[0].From)
	s.repair((*repair.Repair).Undo)
	s.flip(logFile(0), 90)
	require.Len(t, s.served(), 74)
}

func TestOtherAdviceAboutCompactionWorks(t *testing.T) {
	s := unpack(t, golden.Compacted)
	s.move(logFile(0), logFile(0)+".delete")
	s.remove("consumequeue/AmberPrices/1", compactlog.PositionFile, compactlog.PositionFile+".bak")
	require.Equal(t, []finding.Kind{finding.ArchiveAhead, finding.UnfinishedRound}, s.faults())
	s.with(func(opened *rocketstore.Store) {
		_, err := opened.Put(t.Context(), keyed("AmberPrices", 1, "new", "v"))
		require.NoError(t, err)
		require.NoError(t, opened.Trim(t.Context(), "AmberPrices", 0, 110))
		require.NoError(t, opened.Compact(t.Context(), "AmberPrices"))
	})
	require.Empty(t, s.faults())
	s.replace("config/topics.json", "COMPACTION", "DELETE")
	require.Equal(t, []finding.Kind{finding.CompactionLeftOver}, s.faults())
	s.remove(compactlog.LogRoot+"/AmberPrices", compactlog.UnitRoot+"/AmberPrices")
	require.Empty(t, s.faults())
}

func TestARepairRemovesTheCopiesOfAFormerTopic(t *testing.T) {
	s, former := store{T: t}.sibling(), unpack(t, golden.Compacted)
	opened, err := rocketstore.Open(s.dir, &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 64})
	require.NoError(t, err)
	for i := range 5 {
		_, err := opened.Put(t.Context(), keyed("AmberPrices", 0, strconv.Itoa(i), "new"))
		require.NoError(t, err)
	}
	require.NoError(t, opened.Close(t.Context()))
	former.remove(compactlog.LogRoot+"/AmberPrices/1", compactlog.UnitRoot+"/AmberPrices/1")
	for _, name := range []string{compactlog.Root, "config/topics.json"} {
		require.NoError(t, os.Rename(former.path(name), s.path(name)))
	}
	require.Contains(t, s.faults(), finding.CompactionDiffers)
	s.repair(s.rewriteLogs)
	require.Empty(t, s.faults())
	require.Len(t, s.served(), 5)
}

func TestFaultsOfTieredStorageAreFound(t *testing.T) {
	for kind, harms := range map[finding.Kind][]func(store){
		finding.BadTieredRecord:  {func(s store) { s.flip(uploaded(tiered.Records, 0), 90) }, func(s store) { s.flip(uploaded(tiered.Records, 23396), 19) }},
		finding.BadTieredFile:    {func(s store) { s.remove(uploaded(tiered.Records, 0)) }, func(s store) { s.cut(uploaded(tiered.Records, 23396), 500) }},
		finding.BadTieredUnits:   {func(s store) { s.flip(uploaded(tiered.Units, 500), 7) }, func(s store) { s.remove(uploaded(tiered.Units, 500)) }},
		finding.BadTieredIndex:   {func(s store) { s.flip(uploaded(tiered.Keys, 0), 3520-25) }, func(s store) { s.cut(uploaded(tiered.Keys, 0), 500) }},
		finding.BadMetadata:      {func(s store) { s.remove(tiered.MetadataFile) }, func(s store) { s.replace(tiered.MetadataFile, `"size":5845`, `"size":5000`) }},
		finding.UnfinishedUpload: {func(s store) { s.edit(uploaded(tiered.Records, 23396), func(b []byte) []byte { return append(b, 1) }) }},
		finding.TieredLeftOver:   {func(s store) { s.move(brokerFolder+"AmberAudit", brokerFolder+"Deleted") }},
		finding.ArchiveAhead:     {func(s store) { s.remove("consumequeue/AmberAudit") }},
		finding.NotRead:          {func(s store) { s.remove("tiered") }},
	} {
		for _, harm := range harms {
			s := unpack(t, golden.Tiered)
			harm(s)
			require.Contains(t, s.faults(), kind)
		}
	}
}

func BenchmarkCompaction(b *testing.B) {
	const messages = 100_000
	dir := golden.TempDir(b)
	opened, err := rocketstore.Open(dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 16 << 20, IndexSlots: 1000, IndexEntries: messages})
	require.NoError(b, err)
	require.NoError(b, opened.SetCompacted("T"))
	for i := range messages {
		_, err := opened.Put(b.Context(), keyed("T", int32(i%16), strconv.Itoa(i), strings.Repeat("v", 200)))
		require.NoError(b, err)
	}
	require.NoError(b, opened.Close(b.Context()))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(b, err)
	s := audit.Open(b.Context(), d)
	defer s.Close()
	b.ReportAllocs()
	for b.Loop() {
		_, err := audit.Compaction(b.Context(), s, func(f finding.Finding) { b.Fatal(f) })
		require.NoError(b, err)
	}
	b.ReportMetric(float64(b.Elapsed())/float64(b.N)/messages, "ns/message")
}

// FuzzArchives overwrites or cuts a file. Nothing may panic, and one repair must end all faults of a usable compaction log.
func FuzzArchives(f *testing.F) {
	f.Add(true, uint8(3), uint16(40), []byte{0xff})
	f.Add(false, uint8(12), uint16(20), []byte{})
	f.Fuzz(harmAndRepair)
}

func harmAndRepair(t *testing.T, ofTiered bool, file uint8, offset uint16, patch []byte) {
	name, prefix := golden.Compacted, compactlog.Root
	if ofTiered {
		name, prefix = golden.Tiered, "tiered"
	}
	s := unpack(t, name)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(unpacked[name])), func(n string) bool { return !strings.HasPrefix(n, prefix) })
	victim := names[int(file)%len(names)]
	at := int(offset) % len(unpacked[name][victim].Data)
	s.edit(victim, func(b []byte) []byte { copy(b[at:], patch); return b })
	if len(patch) == 0 {
		s.cut(victim, int64(at))
	}
	t.Log(victim, at, patch)
	_, _ = explain.Byte(s.inspect(), victim, int64(at))
	if faults := s.faults(); !ofTiered && len(faults) > 0 && !slices.Contains(faults, finding.BadCompactionLayout) {
		s.repair(s.rewriteLogs)
		require.Empty(t, s.faults())
	}
}
