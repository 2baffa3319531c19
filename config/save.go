package config

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ErrTooLarge means that a table was not saved because its file would exceed the limits of [Load].
var ErrTooLarge = errors.New("too large to be read again")

// checksum identifies the content of a file.
type checksum = [sha256.Size]byte

// Save writes a table atomically and durably. It does not touch a file that already holds the same data.
//
// Readable previous content moves to NAME.bak. Unreadable content never replaces the .bak; it moves to
// NAME.unreadable-CHECKSUM, so that no edit is lost. If [Load] could not read the new file, Save changes nothing and
// returns [ErrTooLarge].
func Save[F mappedfile.File](fsys FS[F], t Table) error { return save(fsys, t, false) }

// SaveChanges is like [Save] for a table that was loaded from fsys. If the table has not changed since it was loaded or
// saved, SaveChanges keeps a file that somebody has edited in the meantime.
func SaveChanges(fsys mappedfile.FS, t Table) error { return save(fsys, t, true) }

func save[F mappedfile.File](fsys FS[F], t Table, keepEdit bool) error {
	v := t.encode()
	content := format(&v)
	if err := checkLimits(t.File(), &v, len(content)); err != nil {
		return err
	}
	sum := sha256.Sum256(content)
	last := *t.savedSum()
	*t.savedSum() = checksum{} // after a failed save, the file's content is unknown
	if err := update(fsys, t, content, last, keepEdit && sum == last); err != nil {
		return err
	}
	*t.savedSum() = sum
	return nil
}

// update preserves the previous content of a table's file and then replaces the file, if necessary. last is the
// checksum of what was last loaded or saved.
func update[F mappedfile.File](fsys FS[F], t Table, content []byte, last checksum, keepEdit bool) error {
	name := t.File()
	old, err := readFile(fsys, name, maxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch same := bytes.Equal(old, content); {
	case same && last != (checksum{}):
		return nil
	case same: // a failed save may have left the right content under a name that is not durable
		if err := fsys.SyncDir(configDir); err != nil {
			return err
		}
		return fsys.SyncDir(".")
	case checkNotBlank(old) != nil:
		return replaceFile(fsys, name, content)
	}
	copyName := backup(name)
	if sha256.Sum256(old) != last { // only a file that somebody else wrote needs parsing
		previous := t.fresh()
		err = decodeTable(old, previous)
		if keepEdit {
			if torn := err != nil && looksTorn(old, err); !torn {
				return nil
			}
		}
		if err != nil {
			copyName = fmt.Sprintf("%s%.4x", name+layout.Unreadable, sha256.Sum256(old))
		} else if v := previous.encode(); bytes.Equal(format(&v), content) {
			return nil // only layout and comments differ
		}
	}
	if err := safefile.Replace(fsys, copyName, old, fileMode); err != nil {
		return err
	}
	return replaceFile(fsys, name, content)
}

// checkLimits returns [ErrTooLarge] if Load would refuse a file with this content and size.
func checkLimits(name string, v *value, size int) error {
	const text = "%s was not changed: %w: %d %s, the limit is %d; delete topics and groups that are no longer used"
	switch n := v.count(); {
	case size > maxFile:
		return fmt.Errorf(text, name, ErrTooLarge, size, "bytes", maxFile)
	case n > maxNodes:
		return fmt.Errorf(text, name, ErrTooLarge, n, "values", maxNodes)
	}
	return nil
}

// Freeze returns a snapshot of a table. One goroutine can save the snapshot while another changes the table.
func Freeze(t Table) Table {
	switch t := t.(type) {
	case frozenTopics:
		return t
	case *Topics:
		f := frozenTopics{frozen{t, t.encode()}, new(Topics)}
		for name, topic := range t.Table.All() {
			if topic.Attributes.Len() > 0 {
				c := NewTopic(name)
				for key, value := range topic.Attributes.All() {
					c.Attributes.Set(key, value)
				}
				f.attributes.Table.Set(name, c)
			}
		}
		return f
	}
	return frozen{t, t.encode()}
}

type frozenTopics struct {
	frozen
	attributes *Topics
}

// Attributes returns a table with only the attributes of the topics. A store learns from them which topics are compacted.
func (f frozenTopics) Attributes() *Topics { return f.attributes }

type frozen struct {
	Table
	v value
}

func (f frozen) encode() value { return f.v }

// Text returns the text that [Save] would write for a table, or [ErrTooLarge].
func Text(t Table) ([]byte, error) {
	v := t.encode()
	text := format(&v)
	return text, checkLimits(t.File(), &v, len(text))
}
