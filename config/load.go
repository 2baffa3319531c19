package config

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// BackupUsed is the kind of [Notice] for a missing or damaged file whose .bak was loaded instead.
const BackupUsed = "backup used"

// Notice is a warning about a load that succeeded.
type Notice struct {
	Kind string // BackupUsed
	File string // the file that could not be used
	Text string // the reason
}

// DamageError reports a file that exists but cannot be read.
type DamageError struct {
	File   string // path inside the store directory, with forward slashes
	Offset int64  // position of the fault, in bytes
	Err    error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s: offset %d: %v", e.File, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

func damage(name string, err error) error {
	e := &DamageError{File: name, Err: err}
	if located, ok := errors.AsType[*fastjson.FileError](err); ok {
		e.Offset = located.Offset
	}
	return e
}

// backup returns the name of the file that holds the previous content.
func backup(name string) string { return name + layout.Backup }

// Load fills a table from its file. If neither the file nor its .bak exists, the table is empty.
//
// If the file is missing or looks like the result of a crash, Load reads the .bak and returns a notice. Any other fault
// is probably a mistake in an edit, which the older .bak would undo. For such a fault, and if there is no good .bak, Load
// returns a [*DamageError] and leaves the table empty.
func Load[F mappedfile.File](fsys FS[F], t Table) (*Notice, error) {
	if offsets, ok := t.(*ConsumerOffsets); ok {
		return loadConsumerOffsets(fsys, offsets)
	}
	return loadWithBackup(fsys, t)
}

func loadWithBackup[F mappedfile.File](fsys FS[F], t Table) (*Notice, error) {
	name := t.File()
	content, err := loadFile(fsys, name, t)
	if err == nil {
		v := t.encode() // the file itself may have another layout
		*t.savedSum() = sha256.Sum256(format(&v))
		return nil, nil
	}
	missing := errors.Is(err, fs.ErrNotExist)
	damaged, isDamaged := errors.AsType[*DamageError](err)
	if !missing && !isDamaged {
		return nil, err
	}
	_, bakErr := loadFile(fsys, backup(name), t)
	noBackup := errors.Is(bakErr, fs.ErrNotExist)
	switch {
	case missing && noBackup:
		return nil, nil
	case missing && bakErr != nil:
		return nil, bakErr
	case missing:
		return &Notice{Kind: BackupUsed, File: name, Text: "the file is missing"}, nil
	case noBackup:
		return nil, err
	case bakErr != nil:
		return nil, errors.Join(err, bakErr)
	case content != nil && looksTorn(content, err):
		return &Notice{Kind: BackupUsed, File: name, Text: err.Error()}, nil
	}
	t.reset()
	damaged.Err = fmt.Errorf("%w; correct the file, or remove it to use the older %s", damaged.Err, backup(name))
	return nil, damaged
}

// loadFile fills a table from the named file, or leaves it empty. It also returns content that it could not decode.
func loadFile[F mappedfile.File](fsys FS[F], name string, t Table) (content []byte, err error) {
	t.reset()
	if content, err = readFile(fsys, name, maxFile); err != nil {
		return nil, err
	}
	if err := decodeTable(content, t); err != nil {
		return content, damage(name, err)
	}
	return content, nil
}

// looksTorn reports whether a crash or a disk fault explains why content was refused with err. It relies on the layout
// of a broker's file, in which every line except the first and the last begins with a tab.
func looksTorn(content []byte, err error) bool {
	if errors.Is(err, fastjson.ErrWide) {
		return false
	}
	if !bytes.Contains(content, []byte("{")) || bytes.ContainsFunc(content, func(r rune) bool { return r < '\b' }) {
		return true
	}
	content = bytes.TrimSpace(content)
	if errors.Is(err, fastjson.ErrTruncated) {
		// If the final brace is there, somebody deleted an inner one.
		lastLine := content[bytes.LastIndexByte(content, '\n')+1:]
		return lastLine[0] == '\t' || !bytes.HasSuffix(lastLine, []byte("}"))
	}
	// A short text written over a longer one leaves the old tail after the final brace.
	_, tail, _ := bytes.Cut(content, []byte("\n}"))
	return errors.Is(err, fastjson.ErrTrailingText) && bytes.HasSuffix(tail, []byte("}"))
}

// BackupReadable reports whether the named file is a [Table] with a .bak that can be loaded. It knows RocketMQ's tables,
// and the extra ones given.
func BackupReadable(fsys mappedfile.FS, name string, extra ...Table) bool {
	known := []Table{new(Topics), new(SubscriptionGroups), new(ConsumerOffsets), &ConsumerOffsets{lmq: true}, new(DelayOffsets), new(RequestModes)}
	for _, t := range append(known, extra...) {
		if t.File() == name {
			_, err := loadFile(fsys, backup(name), t)
			return err == nil
		}
	}
	return false
}

// CheckSyntax returns a [*DamageError] for the named file unless content is an object or an array in RocketMQ's JSON.
func CheckSyntax(name string, content []byte) error {
	if err := checkNotBlank(content); err != nil {
		return damage(name, err)
	}
	r := fastjson.NewFileReader(content)
	if rest, _ := r.Peek(); rest != "" && rest[0] == '[' {
		r.Skip()
	} else {
		r.Object(func(string) {})
	}
	if err := r.End(); err != nil {
		return damage(name, err)
	}
	return nil
}

// Decode fills a table from the text of its file, or from a broker's response. After an error the table is empty.
//
// A 5.x broker sends its static topic mappings with its topics. Decode drops them, because they belong to another file.
func Decode(text []byte, t Table) error {
	err := decodeTable(text, t)
	if topics, ok := t.(*Topics); ok {
		topics.read.remove("mappingDataVersion", "topicQueueMappingDetailMap", "topicQueueMappingInfoMap")
	}
	return err
}
