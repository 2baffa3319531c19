package derive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Paths in a store.
const (
	CommitLogDir   = layout.CommitLog
	QueueDir       = layout.Queues
	BatchQueueDir  = layout.BatchQueues
	IndexDir       = layout.Index
	ConfigDir      = layout.Config
	TransactionDir = layout.Transactions
	StateTableDir  = layout.StateTable
	RedoLogDir     = layout.RedoLog
	CheckpointFile = layout.Checkpoint
	ImportDir      = layout.Import // holds an unfinished import
)

// ErrImportUnfinished means that a directory contains [ImportDir].
var ErrImportUnfinished = errors.New("an import into this directory did not finish: run the same import again")

// Identity describes a store directory: which RocketMQ line wrote it and how large its files are.
type Identity struct {
	Empty                              bool   // there is no store here
	Line                               string // "3.1", "4.9" or "5.3": the name of the dialect
	Why                                string // the evidence for Line
	Certain                            bool   // false if Line is only the default
	RocksDB                            bool   // the queues are a RocksDB database (5.2+)
	RocksDBConfig                      string // a RocksDB database of topics, groups or offsets (5.x), or ""
	BatchQueues                        bool   // there are batch queues (5.x)
	DLedger                            string // the folder of a DLedger log, or ""
	CommitLog, Queue, StateTable, Redo Size
	IndexSlots, IndexEntries           int32 // 0 if unknown
	IndexFile                          string
}

// Identify examines a directory. It reads at most one whole segment, and changes nothing.
func Identify(fsys mappedfile.FS) (*Identity, error) {
	id, err := IdentifyModes(fsys)
	if err != nil {
		return nil, err
	}
	root, err := fsys.ReadDir(".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	names := make(map[string]bool)
	for _, e := range root {
		names[e.Name()] = true
	}
	id.Empty = !names[CommitLogDir] && !names[QueueDir] && !names[layout.Transactions] && id.DLedger == ""
	if id.CommitLog, err = LogSize(fsys); err != nil {
		return nil, err
	}
	if id.Queue, err = queueSize(fsys); err != nil {
		return nil, err
	}
	if id.StateTable, err = segmentSize(fsys, StateTableDir); err != nil {
		return nil, err
	}
	if id.Redo, err = segmentSize(fsys, RedoLogDir); err != nil {
		return nil, err
	}
	signed, err := id.sampleIndex(fsys)
	if err != nil {
		return nil, err
	}
	return id, id.findLine(fsys, names, signed)
}

// IdentifyModes sets only DLedger, RocksDB, RocksDBConfig and BatchQueues. Unlike [Identify], it reads no segment or index file.
func IdentifyModes(fsys mappedfile.FS) (*Identity, error) {
	root, err := fsys.ReadDir(".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	id := &Identity{RocksDB: isRocksDB(fsys, QueueDir), RocksDBConfig: rocksDBConfig(fsys)}
	id.BatchQueues = slices.ContainsFunc(root, func(e fs.DirEntry) bool { return e.Name() == BatchQueueDir })
	id.DLedger, err = dledgerFolder(fsys, root)
	return id, err
}

// dledgerFolder returns the DLedger folder in the store's root or log directory, or "".
func dledgerFolder(fsys mappedfile.FS, root []fs.DirEntry) (string, error) {
	inLog, err := fsys.ReadDir(CommitLogDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for dir, entries := range map[string][]fs.DirEntry{".": root, CommitLogDir: inLog} {
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), layout.DLedgerPrefix) && e.IsDir() {
				return path.Join(dir, e.Name()), nil
			}
		}
	}
	return "", nil
}

// findLine determines which line wrote the directory, trying the strongest evidence first.
func (id *Identity) findLine(fsys mappedfile.FS, names map[string]bool, signedHash bool) error {
	set := func(line, why string) error {
		id.Line, id.Why, id.Certain = line, why, true
		return nil
	}
	if names[layout.Transactions] {
		return set("3.1", "there is a folder transaction")
	}
	if names[timerlog.WheelFile] && isRocketMQsWheel(fsys) {
		return set("5.3", "there is "+timerlog.WheelFile)
	}
	for _, n := range []string{layout.AbortBackup, BatchQueueDir} {
		if names[n] {
			return set("5.3", "there is "+n)
		}
	}
	if id.RocksDB || id.RocksDBConfig != "" {
		return set("5.3", "the store uses RocksDB")
	}
	const offsetsStart, offsetsEnd = 24, 40 // the checkpoint fields that 5.x added
	if b, err := safefile.ReadPrefix(fsys, CheckpointFile, offsetsEnd); err != nil {
		return err
	} else if len(b) == offsetsEnd && !mappedfile.AllZero(b[offsetsStart:]) {
		return set("5.3", "the checkpoint holds a confirm offset")
	}
	// Attributes alone prove nothing, because this module's broker also writes them in a 4.9 store.
	if has, err := contains(fsys, layout.Topics, `"attributes"`, `"stateVersion"`); err != nil {
		return err
	} else if has {
		return set("5.3", "a topic in config/topics.json has attributes")
	}
	line, why, err := sampleLog(fsys)
	switch {
	case err != nil:
		return err
	case line != "":
		return set(line, why)
	case signedHash:
		return set("3.1", "the index holds a negative key hash")
	}
	id.Line, id.Why = "4.9", "nothing tells otherwise"
	return nil
}

// isRocketMQsWheel reports whether RocketMQ wrote the timer's files. This module writes them in every dialect.
func isRocketMQsWheel(fsys mappedfile.FS) bool {
	if c, err := timerlog.ReadCheckpoint(fsys); err == nil {
		return !c.Own && !c.Carried
	}
	note, _ := safefile.ReadPrefix(fsys, config.MarkerFile, 1) // loading the note reports an error
	return len(note) == 0
}

// Weigh reconciles Line with the dialect in the store's note; stateTable is true if the note names that engine. The
// note wins in three cases: the files prove nothing; they suggest 4.9, whose records 5.3 also writes; or they
// suggest 3.1 only through an empty folder or a state table that the store chose.
func (id *Identity) Weigh(noted string, stateTable bool) {
	if noted == "" {
		return
	}
	looks31 := id.Line == "3.1" && (stateTable || id.StateTable.Bytes == 0 && id.Redo.Bytes == 0)
	if !id.Certain || looks31 || noted == "5.3" && id.Line == "4.9" {
		id.Line, id.Why, id.Certain = noted, "the note config/rocketstore.json says so", true
	}
}

// isRocksDB reports whether a directory is a RocksDB database: its file CURRENT names a manifest.
func isRocksDB(fsys mappedfile.FS, dir string) bool {
	has, err := contains(fsys, path.Join(dir, "CURRENT"), "MANIFEST-")
	return err == nil && has
}

// rocksDBConfig returns the folder of a RocksDB database that holds settings, or "".
func rocksDBConfig(fsys mappedfile.FS) string {
	entries, _ := fsys.ReadDir(layout.Config) // loading the settings reports an unreadable folder
	for _, e := range entries {
		if dir := path.Join(layout.Config, e.Name()); !e.Type().IsRegular() && isRocksDB(fsys, dir) {
			return dir
		}
	}
	return ""
}

// The sample of the first and of the last segment ends after this many records or bytes.
const (
	sampleRecords = 1000
	sampleBytes   = 8 << 20
)

// sampleLog returns the latest line that sampled records prove, or "".
func sampleLog(fsys mappedfile.FS) (line, why string, err error) {
	files, err := segmentFiles(fsys, CommitLogDir)
	if err != nil || len(files) == 0 {
		return "", "", err
	}
	if len(files) > 2 {
		files = []Segment{files[0], files[len(files)-1]}
	}
	for _, f := range files {
		l, w, err := sampleSegment(fsys, f)
		if err != nil {
			return "", "", err
		}
		if l > line {
			line, why = l, w
		}
	}
	return line, why, nil
}

func sampleSegment(fsys mappedfile.FS, sf Segment) (line, why string, err error) {
	f, err := fsys.OpenFile(sf.File, os.O_RDONLY, 0)
	if err != nil {
		return "", "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	s := commitlog.NewScanner(sf.File, sf.Start, f, sf.Length)
	for range sampleRecords {
		if !s.Next() {
			break
		}
		if l, w := LineOf(s.Record(), line); l != "" {
			line, why = l, w
		}
		if s.Offset()-sf.Start+int64(s.Record().Size) >= sampleBytes {
			break
		}
	}
	return line, why, nil
}

// LineOf returns the oldest line that can have written a record, and the evidence. It returns "" unless that line is later
// than both 3.1 and known.
func LineOf(r *commitlog.Record, known string) (line, why string) {
	switch {
	case known == "5.3":
	case r.Magic == commitlog.MagicV2:
		return "5.3", fmt.Sprintf("record of version 2 at %d", r.PhysicalOffset)
	case known == "4.9":
	case message.Lookup(r.Properties, message.PropertyUniqueKey) != nil, message.Lookup(r.Properties, message.PropertyCluster) != nil:
		return "4.9", fmt.Sprintf("record at %d has UNIQ_KEY or CLUSTER", r.PhysicalOffset)
	case r.BornHost.Is6() || r.StoreHost.Is6():
		return "4.9", fmt.Sprintf("record at %d has an IPv6 host", r.PhysicalOffset)
	}
	return "", ""
}

// sampleIndex infers the index sizes and reports whether an entry has a negative hash, which only 3.1 writes.
func (id *Identity) sampleIndex(fsys mappedfile.FS) (signed bool, err error) {
	shape, ok, err := index.InferDir(fsys, IndexDir)
	if err != nil || !ok {
		return false, err
	}
	entries, err := fsys.ReadDir(IndexDir)
	if err != nil {
		return false, err
	}
	id.IndexSlots, id.IndexEntries = shape.Slots, shape.Entries
	for _, e := range entries {
		if _, isIndex := index.ParseFileName(e.Name()); !isIndex || !e.Type().IsRegular() {
			continue
		}
		id.IndexFile = path.Join(IndexDir, e.Name())
		if signed, err = hasNegativeHash(fsys, id.IndexFile, shape); signed || err != nil {
			return signed, err
		}
	}
	return false, nil
}

// hasNegativeHash reports whether one of the first entries of an index file has a negative hash.
func hasNegativeHash(fsys mappedfile.FS, name string, shape index.Shape) (negative bool, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b := make([]byte, min(sampleRecords, int64(shape.Entries))*index.EntrySize)
	n, err := f.ReadAt(b, index.HeaderSize+int64(shape.Slots)*index.SlotSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	for b = b[:n]; len(b) >= index.EntrySize; b = b[index.EntrySize:] {
		if e, err := index.DecodeEntry(b); err == nil && e.KeyHash < 0 {
			return true, nil
		}
	}
	return false, nil
}

// contains reports whether the first megabyte of a file holds all texts.
func contains(fsys mappedfile.FS, name string, texts ...string) (bool, error) {
	b, err := safefile.ReadPrefix(fsys, name, 1<<20)
	return !slices.ContainsFunc(texts, func(text string) bool { return !bytes.Contains(b, []byte(text)) }), err
}
