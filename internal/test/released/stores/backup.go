package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

// These lie beside the folder of the store in its archive. Only an encrypted backup has a key file.
const (
	bucketDir = "bucket"
	keyFile   = "backup.key"
)

// writeKey makes the backup in dir an encrypted one.
func writeKey(dir string) error {
	return os.WriteFile(filepath.Join(dir, keyFile), []byte(strings.Repeat("0123456789abcdef", 4)+"\n"), 0o600)
}

// backupIn returns the backup of the archive that is unpacked in dir.
func backupIn(dir string) (*backups.Backup, error) {
	keys, err := backup.ReadKeys(filepath.Join(dir, keyFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return backups.New(namedBucket{backup.Dir(filepath.Join(dir, bucketDir))}, &backup.Options{Keys: keys}), nil
}

// namedBucket keeps the temporary path out of the store, which records the URL of its bucket.
type namedBucket struct{ backup.Bucket }

func (namedBucket) String() string { return "file:///mnt/backup/shop" }
