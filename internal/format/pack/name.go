package pack

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Limits, in bytes.
const (
	// FullSize is the usual length of log in a full pack. Such a pack ends after the record that reaches a multiple of it.
	FullSize = 64 << 20
	// MaxLog is the longest range of the log in a pack.
	MaxLog = 256 << 20
	// MaxBlob is the longest content of a state or a file object.
	MaxBlob = 64 << 20

	maxOffset = 1 << 62
)

// Kind is the folder of an object.
type Kind string

// The kinds of objects.
const (
	Full  Kind = "log"
	Tail  Kind = "tail"
	State Kind = "state"
	File  Kind = "file"
)

// ErrName means that a name is not that of a backup's object.
var ErrName = errors.New("not the name of a backup's object")

// Sum is a running checksum of the log: its CRC-32C, then its CRC-32. It may start at any value.
// It is keyed only in the text of a name, so sums compare equal across a change of keys.
type Sum uint64

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Extend returns the sum after further bytes of the log. The result does not depend on how the log is split.
func (s Sum) Extend(log []byte) Sum {
	high, low := uint32(s>>32), uint32(s)
	for len(log) > 0 {
		b := log[:min(len(log), 64<<10)] // the second pass finds them in the cache
		high, low, log = crc32.Update(high, castagnoli, b), crc32.Update(low, crc32.IEEETable, b), log[len(b):]
	}
	return Sum(high)<<32 | Sum(low)
}

// Hash is the first half of the SHA-256 of an object.
type Hash [16]byte

func hashOf(object []byte) Hash {
	sum := sha256.Sum256(object)
	return Hash(sum[:])
}

// Name holds what the name of an object says. Names are comparable.
//
//	log/FROM-TO-OLDEST-TIME-BEFORE-AFTER-DIRSIZE-HASH, and the same in tail/
//	state/TO-AFTER-TIME-HASH
//	file/HASH-TIME
//
// The name of an encrypted object ends with a dot and the id of its key.
type Name struct {
	Kind          Kind
	From, To      int64 // physical offsets. A state has only To, the end of the log that it needs.
	Oldest, Time  int64 // lowest and highest store time, in ms. A state has only Time, at which it was read.
	Before, After Sum   // at From and at To
	DirSize       int64 // the directory is the last DirSize bytes of a pack
	Hash          Hash
	KeyID         string // "" without encryption

	beforeMask, afterMask Sum // turn the sums into the keyed ones
}

// IsPack reports whether the object is a full pack or a tail pack.
func (n Name) IsPack() bool { return n.Kind == Full || n.Kind == Tail }

// String returns the name in the bucket.
func (n Name) String() string {
	s := n.label()
	if n.IsPack() {
		s += strconv.FormatInt(n.DirSize, 10) + "-"
	}
	s += hex.EncodeToString(n.Hash[:])
	if n.Kind == File {
		s += "-" + strconv.FormatInt(n.Time, 10)
	}
	if n.KeyID != "" {
		s += "." + n.KeyID
	}
	return s
}

// label returns the part of the name that is known before the object. The object's checksum covers it.
func (n Name) label() string {
	before, after := n.Before^n.beforeMask, n.After^n.afterMask
	switch {
	case n.IsPack():
		return fmt.Sprintf("%s/%020d-%020d-%d-%d-%016x-%016x-", n.Kind, n.From, n.To, n.Oldest, n.Time, before, after)
	case n.Kind == State:
		return fmt.Sprintf("%s/%020d-%016x-%d-", n.Kind, n.To, after, n.Time)
	}
	return string(n.Kind) + "/"
}

// MaxSize returns a size in bytes that an object of this name cannot exceed. Do not fetch a larger one.
func (n Name) MaxSize() int64 {
	if n.IsPack() {
		return 4*(n.To-n.From) + 4096
	}
	return MaxBlob + MaxBlob/64
}

// Check compares a whole object with the hash in its name.
func (n Name) Check(object []byte) error {
	if h := hashOf(object); h != n.Hash {
		return n.corrupt(0, "its %d bytes have the hash %x, not the one in its name", len(object), h)
	}
	return nil
}

func (n Name) corrupt(at int64, format string, args ...any) error {
	return &mappedfile.CorruptError{File: n.String(), Offset: at, Err: fmt.Errorf(format, args...)}
}

func (n Name) valid() bool {
	validOffsets := 0 <= n.From && n.From <= n.To && n.To <= maxOffset
	validTimes := 0 <= n.Oldest && n.Oldest <= n.Time
	if !validOffsets || !validTimes {
		return false
	}
	if n.IsPack() {
		return n.To > n.From && n.To-n.From <= MaxLog && n.DirSize >= 0 && n.DirSize <= n.MaxSize()
	}
	return n.Kind == State || n.Kind == File
}

// ParseName parses a name in the bucket. The error matches [ErrName] for a foreign object, or else [ErrKey].
// With ErrKey it also returns the name, whose sums then mean nothing.
func (k *Keys) ParseName(text string) (Name, error) {
	kind, rest, _ := strings.Cut(text, "/")
	rest, id, _ := strings.Cut(rest, ".")
	// The comparison with the text below catches each field that does not parse.
	next := func(base int) uint64 {
		var field string
		field, rest, _ = strings.Cut(rest, "-")
		v, _ := strconv.ParseUint(field, base, 64)
		return v
	}
	n := Name{Kind: Kind(kind), KeyID: id}
	if n.IsPack() {
		n.From, n.To, n.Oldest, n.Time = int64(next(10)), int64(next(10)), int64(next(10)), int64(next(10))
		n.Before, n.After, n.DirSize = Sum(next(16)), Sum(next(16)), int64(next(10))
	} else if n.Kind == State {
		n.To, n.After, n.Time = int64(next(10)), Sum(next(16)), int64(next(10))
	}
	digits, rest, _ := strings.Cut(rest, "-")
	if n.Kind == File {
		n.Time = int64(next(10))
	}
	hash, _ := hex.DecodeString(digits)
	copy(n.Hash[:], hash)
	isKeyID := len(id) == 2*keyIDSize && strings.Trim(id, "0123456789abcdef") == ""
	badKeyID := id != "" && !isKeyID
	if !n.valid() || n.String() != text || badKeyID {
		return Name{}, fmt.Errorf("%.300q: %w", text, ErrName)
	}
	key, err := k.keyOf(n)
	if err != nil {
		return n, err
	}
	key.mask(&n, true)
	n.Before, n.After = n.Before^n.beforeMask, n.After^n.afterMask
	return n, nil
}
