package namesrv

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// loadFile reads a file with parse. If the file is missing or a crash damaged it, the .bak file is used, and damage says why.
// If neither file exists, parse is not called. If both are damaged or cannot be read, that is an error.
func loadFile(path string, parse func(content []byte) error) (damage, err error) {
	err = readInto(path, parse)
	if err == nil || errors.Is(err, errMistyped) || errors.Is(err, safefile.ErrTooLarge) {
		return nil, err
	}
	bakErr := readInto(path+".bak", parse)
	switch {
	case bakErr == nil:
		return err, nil
	case errors.Is(err, fs.ErrNotExist) && errors.Is(bakErr, fs.ErrNotExist):
		return nil, nil
	case errors.Is(bakErr, fs.ErrNotExist):
		return nil, err
	}
	return nil, errors.Join(err, bakErr)
}

// errMistyped marks a file that is complete but invalid. Someone edited it, and the backup would undo that edit.
var errMistyped = errors.New("correct the file, or remove it to use its .bak")

// maxTableFile bounds the bytes of a table on disk.
const maxTableFile = 256 << 20

func readInto(path string, parse func(content []byte) error) error {
	b, err := safefile.ReadFile(path, maxTableFile)
	if err != nil {
		return err
	}
	if err := parse(b); err != nil {
		text := strings.TrimSpace(string(b))
		complete := strings.HasSuffix(text, "}") && !strings.Contains(text, "\x00") && strings.Count(text, "}") >= strings.Count(text, "{")
		if complete || errors.Is(err, fastjson.ErrWide) {
			err = fmt.Errorf("%w: %w", err, errMistyped)
		}
		return &fs.PathError{Op: "parse", Path: path, Err: err}
	}
	return nil
}
