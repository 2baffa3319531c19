package inspect

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/recovery"
)

// reportingLinks returns a copy of d that reports each problematic symbolic link once, when it first follows it.
func (d *Dir) reportingLinks(report func(Finding)) *Dir {
	seen := make(map[string]bool)
	watched := *d
	watched.followed = func(name string) {
		if seen[name] || len(seen) >= maxFindings {
			return
		}
		if text := d.linkProblem(name); text != "" {
			seen[name] = true
			report(Finding{Kind: Linked, Severity: Warning, File: name, Text: text})
		}
	}
	return &watched
}

// linkProblem explains why a store opened for writing does not follow a symbolic link, or returns "" if it does.
// RocketMQ and this package follow all links.
func (d *Dir) linkProblem(name string) string {
	top, _, below := strings.Cut(name, "/")
	inStructure := slices.Contains([]string{commitLogDir, queueDir, extDir, batchQueueDir, indexDir, transactionDir}, top)
	switch {
	case inStructure && below:
		return "is a symbolic link, which opening for writing refuses or skips"
	case name == commitLogDir:
		return ""
	case (inStructure || slices.Contains([]string{configDir, recovery.CheckpointFile, recovery.AbortFile, recovery.LockFile}, top)) && d.leavesStore(name):
		return "is a symbolic link that leads out of the store, which opening for writing does not follow"
	}
	return ""
}

// maxLinks limits a chain of links, as the kernel does.
const maxLinks = 40

// leavesStore reports whether a symbolic link leads out of the store. It returns false for an unreadable link.
func (d *Dir) leavesStore(name string) bool {
	for range maxLinks {
		target, err := fs.ReadLink(d.fsys, name)
		if err != nil {
			return false
		}
		if filepath.IsAbs(target) {
			return true
		}
		if name = path.Join(path.Dir(name), filepath.ToSlash(target)); !fs.ValidPath(name) {
			return true
		}
	}
	return false
}
