// Stores writes small store directories as this commit leaves them, each with an account of what is in it. The tests of later
// releases open them and compare. The stores in the folder "features" use format versions 3 to 8, and most have a backup beside
// them. Their tests state what they hold, and list the releases that have them.
//
//	go run ./internal/test/released/stores testdata/stores/rocketstore-VERSION
//
// For the stores of a release, copy the files of this folder, without the tests, into a checkout of its commit and run them there.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
)

// recipe describes one store.
type recipe struct {
	name    string
	dialect string
	engine  rocketstore.Engine
	killed  bool // the process dies; else it closes the store
	full    bool // the last log file has no room for another message

	features  bool // it uses every feature, and has a backup instead of an account
	sparse    bool // Retention.MaxDisk chooses the sizes of its files, which stay almost empty
	encrypted bool // its backup needs a key

	ordered bool // it has only the open jobs of ordered work queues
	single  bool // it has only jobs in order by key and jobs that were changed one by one, and a backup

	outlived bool // it has only jobs and a dead letter that have outlived their segments
}

func recipes() []recipe {
	return []recipe{
		{name: "3.1-clean", dialect: "3.1"},
		{name: "3.1-killed", dialect: "3.1", killed: true, full: true},
		{name: "4.9-clean", dialect: "4.9", full: true},
		{name: "4.9-killed", dialect: "4.9", killed: true},
		{name: "4.9-table-clean", dialect: "4.9", engine: rocketstore.StateTable},
		{name: "4.9-table-killed", dialect: "4.9", engine: rocketstore.StateTable, killed: true},
		{name: "5.3-clean", dialect: "5.3"},
		{name: "5.3-killed", dialect: "5.3", killed: true, full: true},
		{name: "5.3-table-killed", dialect: "5.3", engine: rocketstore.StateTable, killed: true},
		{name: "features/4.9-format7-clean", dialect: "4.9", features: true, encrypted: true},
		{name: "features/4.9-format7-killed", dialect: "4.9", features: true, killed: true},
		{name: "features/5.3-format7-clean", dialect: "5.3", features: true, sparse: true},
		{name: "features/5.3-format7-killed", dialect: "5.3", features: true, killed: true, sparse: true, encrypted: true},
		{name: "features/ordered-clean", dialect: "5.3", ordered: true},
		{name: "features/ordered-killed", dialect: "5.3", ordered: true, killed: true},
		{name: "features/4.9-format8-clean", dialect: "4.9", single: true},
		{name: "features/5.3-format8-killed", dialect: "5.3", single: true, killed: true},
		{name: "features/outlived-killed", dialect: "5.3", outlived: true, killed: true},
	}
}

func main() {
	log.SetFlags(0)
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	switch len(args) {
	case 1:
		if err := os.MkdirAll(filepath.Join(args[0], "features"), 0o750); err != nil {
			return err
		}
		for _, r := range recipes() {
			if err := pack(ctx, &r, args[0]); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
		return nil
	case 2: // pack started this process
		for _, r := range recipes() {
			if r.name == args[0] {
				return r.follow(ctx, args[1])
			}
		}
	}
	return errors.New("usage: stores DIR")
}

// follow writes the store of the recipe below dir.
func (r *recipe) follow(ctx context.Context, dir string) error {
	switch {
	case r.features:
		return writeFeatures(ctx, r, dir)
	case r.ordered:
		return writeOrdered(ctx, r, dir)
	case r.single:
		return writeSingleJobs(ctx, r, dir)
	case r.outlived:
		return writeOutlived(ctx, r, dir)
	default:
		return write(ctx, r, dir)
	}
}

// pack has another process write a store, and makes an archive of what it leaves.
func pack(ctx context.Context, r *recipe, to string) error {
	dir, err := os.MkdirTemp("", "rocketstore-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	child := exec.CommandContext(ctx, self, r.name, dir)
	child.Stderr = os.Stderr
	if err := child.Run(); err != nil && (!r.killed || child.ProcessState == nil || child.ProcessState.Exited()) {
		return err
	}
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return err
	}
	t := tar.NewWriter(z)
	if err := errors.Join(addFiles(t, dir), t.Close(), z.Close()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, r.name+".tar.gz"), packed.Bytes(), 0o600)
}

// addFiles adds all files below dir to an archive.
func addFiles(t *tar.Writer, dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		h, err := tar.FileInfoHeader(info, "")
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		*h = tar.Header{Typeflag: h.Typeflag, Name: filepath.ToSlash(name), Size: h.Size, Mode: 0o644, ModTime: h.ModTime}
		if err := t.WriteHeader(h); err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		_, err = t.Write(b)
		return err
	})
}
