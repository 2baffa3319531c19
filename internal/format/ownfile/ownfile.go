// Package ownfile reads and writes the JSON files in config/ that only rocketstore knows. RocketMQ ignores them.
//
//	rocketstore.json          Marker
//	rocketstoreQueues.json    IdleQueues
//	rocketstoreCreators.json  Creators
//	rocketstoreLocks.json     QueueLocks
//	rocketstoreRestored.json  Restored
//
// The last three are tables, which package config loads and saves together with a backup.
package ownfile

import (
	"errors"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// read passes the content of a file to decode. It returns a fault in the content as damaged, and an I/O error as err.
func read(fsys mappedfile.FS, name string, limit int64, decode func([]byte) error) (damaged, err error) {
	b, err := safefile.Read(fsys, name, limit)
	if errors.Is(err, safefile.ErrTooLarge) {
		return errors.Unwrap(err), nil
	}
	if err != nil {
		return nil, err
	}
	return decode(b), nil
}

// replaceFile writes a file atomically and durably, creating config/ if needed.
func replaceFile(fsys mappedfile.FS, name string, content []byte) error {
	if err := fsys.MkdirAll(layout.Config, 0o750); err != nil {
		return err
	}
	if err := safefile.Replace(fsys, name, content, 0o640); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}
