package derive

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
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
)

// ErrImportUnfinished means that a directory contains [layout.Import].
var ErrImportUnfinished = errors.New("an import into this directory did not finish: run the same import again")

// ErrRestoreUnfinished means that a directory contains [layout.Restore].
var ErrRestoreUnfinished = errors.New("a restore into this directory did not finish: " +
	"start again with --restore-if-empty (Options.RestoreIfEmpty) to continue it, or empty the directory")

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

	QueueDatabase string // the folder of the database, if RocksDB is set

	seen evidence
}

// Identify examines a directory. It changes nothing. It reads the whole log only if neither the store's marker nor any
// other file shows how the store keeps transactions.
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
	if err := id.sampleIndex(fsys); err != nil {
		return nil, err
	}
	return id, id.findLine(fsys, names)
}

// IdentifyModes sets only DLedger, BatchQueues and the fields about RocksDB. Unlike [Identify], it reads no segment or index file.
func IdentifyModes(fsys mappedfile.FS) (*Identity, error) {
	root, err := fsys.ReadDir(".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	id := new(Identity)
	id.findDatabases(fsys, root)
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

// sampleIndex infers the index sizes, and looks for the signs of 3.1 in the index.
func (id *Identity) sampleIndex(fsys mappedfile.FS) error {
	shape, ok, err := index.InferDir(fsys, IndexDir)
	if err != nil || !ok {
		return err
	}
	entries, err := fsys.ReadDir(IndexDir)
	if err != nil {
		return err
	}
	id.IndexSlots, id.IndexEntries = shape.Slots, shape.Entries
	for _, e := range entries {
		if _, isIndex := index.ParseFileName(e.Name()); !isIndex || !e.Type().IsRegular() {
			continue
		}
		id.IndexFile = path.Join(IndexDir, e.Name())
		if err := id.seen.addIndexFile(fsys, id.IndexFile, shape); id.seen.signedHash || err != nil {
			return err
		}
	}
	return nil
}

// IndexLength returns the length in bytes that all index files have, and one of them. It returns 0 if the lengths differ.
func IndexLength(fsys mappedfile.FS) (length int64, file string) {
	entries, _ := fsys.ReadDir(IndexDir) // Identify has reported any error
	for _, e := range entries {
		_, isIndex := index.ParseFileName(e.Name())
		info, err := e.Info()
		switch {
		case !isIndex || err != nil || info.Size() == 0:
		case length != 0 && info.Size() != length:
			return 0, ""
		default:
			length, file = info.Size(), path.Join(IndexDir, e.Name())
		}
	}
	return length, file
}

// addIndexFile reads the header and the first entries of an index file.
func (e *evidence) addIndexFile(fsys mappedfile.FS, name string, shape index.Shape) error {
	head := make([]byte, index.HeaderSize)
	b := make([]byte, min(sampleRecords, int64(shape.Entries))*index.EntrySize)
	if err := cmp.Or(ReadPadded(fsys, name, head, 0), ReadPadded(fsys, name, b, index.HeaderSize+int64(shape.Slots)*index.SlotSize)); err != nil {
		return err
	}
	if h, err := index.DecodeHeader(head); err == nil && h.SlotCount > 0 && int64(h.SlotCount) < int64(h.Keys()) {
		e.sharedSlots = true
	}
	for ; len(b) > 0 && !e.signedHash; b = b[index.EntrySize:] {
		entry, err := index.DecodeEntry(b)
		e.signedHash = err == nil && entry.KeyHash < 0
	}
	return nil
}
