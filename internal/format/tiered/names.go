package tiered

import (
	"crypto/md5" //nolint:gosec // RocketMQ's file names
	"encoding/hex"
	"path"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Paths in a store.
const (
	MetadataFile = layout.TieredMetadata
	IndexDir     = layout.TieredIndex  // indexes that are not uploaded yet
	FloorsFile   = layout.TieredFloors // our trims and deletions
)

// Kind is the folder of a file, which tells its format.
type Kind string

// The kinds of files.
const (
	Records Kind = "COMMIT_LOG"
	Units   Kind = "CONSUME_QUEUE"
	Keys    Kind = "INDEX"
)

const (
	indexTopic = "rmq_sys_INDEX"
	hashDigits = 8
	maxStart   = 1 << 61 // keeps sums of positions from overflowing
)

// Name identifies a queue.
type Name = compactlog.Name

// parseName reads the last two parts of a path.
func parseName(p string) (Name, bool) {
	id, err := strconv.ParseUint(path.Base(p), 10, 31)
	return Name{Topic: path.Base(path.Dir(p)), QueueID: int32(id)}, err == nil && strconv.FormatUint(id, 10) == path.Base(p)
}

// File is one file of tiered storage.
type File struct {
	Path        string // in [Dir.FS]
	Queue       Name
	Kind        Kind
	Start, Size int64 // bytes; Start is the position in the name
}

// End returns the position after the file.
func (f File) End() int64 { return f.Start + f.Size }

// ParsePath recognizes a file by the last parts of its slash-separated path. Size stays 0.
func ParsePath(p string) (File, bool) {
	f, base := File{Path: p, Kind: Kind(path.Base(path.Dir(p)))}, path.Base(p)
	var named, numbered bool
	f.Queue, named = parseName(path.Dir(path.Dir(p)))
	f.Start, numbered = mappedfile.ParseSegmentName(base[min(hashDigits, len(base)):])
	known := f.Kind == Records || f.Kind == Units || f.Kind == Keys
	inKnownFolder := named && known
	return f, inKnownFolder && numbered && f.Start < maxStart && base == FileName(f.Start)
}

// FileName returns the name of the file that starts at a position.
func FileName(start int64) string {
	return hashOf(strconv.FormatInt(start, 10)) + mappedfile.SegmentName(start)
}

// BrokerFolder returns the folder of a broker, relative to tieredStoreFilePath.
func BrokerFolder(cluster, broker string) string {
	return hashOf(cluster) + "_" + cluster + "/" + broker
}

func isCluster(folder string) bool {
	hash, cluster, ok := strings.Cut(folder, "_")
	return ok && hash == hashOf(cluster)
}

func hashOf(text string) string {
	sum := md5.Sum([]byte(text)) //nolint:gosec // RocketMQ's file names
	return hex.EncodeToString(sum[:hashDigits/2])
}
