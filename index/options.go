package index

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Options configure an [Index]. The zero value, and nil, mean the defaults below.
type Options struct {
	// Slots is the number of hash chains in a file. It is part of the shape that all files of a directory share. No file
	// states it, but [InferDir] finds it. Default 5,000,000. Java: maxHashSlotNum.
	Slots int32
	// Entries is one more than the number of keys that a file holds, at least 2. It is part of the shape too. Default
	// 20,000,000. Java: maxIndexNum.
	Entries int32
	// Dialect is the line of RocketMQ whose rules new entries follow. Reading does not need it. Default 4.9.
	Dialect *dialect.Dialect
	// ReadOnly opens the files for reading. It maps no files and changes nothing.
	ReadOnly bool
	// Logger receives new and removed files, never a line per message. Default: discard.
	Logger *slog.Logger
}

// withDefaults returns a checked copy with the defaults filled in.
func (o *Options) withDefaults() (Options, error) {
	r := *cmp.Or(o, new(Options))
	r.Slots = cmp.Or(r.Slots, DefaultSlots)
	r.Entries = cmp.Or(r.Entries, DefaultEntries)
	if err := (Shape{r.Slots, r.Entries}).check(); err != nil {
		return r, remedy.WrongOptions(fmt.Errorf("index options: %w", err))
	}
	r.Dialect = cmp.Or(r.Dialect, dialect.V49())
	r.Logger = cmp.Or(r.Logger, slog.New(slog.DiscardHandler))
	return r, nil
}

// Permissions of new files and directories.
const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)
