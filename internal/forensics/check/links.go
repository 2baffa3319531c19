package check

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// reportingLinks returns a copy of d that reports each problematic symbolic link once, when it first follows it.
func reportingLinks(d *read.Dir, report func(finding.Finding)) *read.Dir {
	seen := make(map[string]bool)
	watched := *d
	watched.Followed = func(name string) {
		if seen[name] || len(seen) >= finding.MaxKept {
			return
		}
		if text := linkProblem(d, name); text != "" {
			seen[name] = true
			report(finding.Finding{Kind: finding.Linked, Severity: finding.Warning, File: name, Text: text})
		}
	}
	return &watched
}

// linkProblem explains why a store opened for writing does not follow a symbolic link, or returns "" if it does.
// RocketMQ and this package follow all links.
func linkProblem(d *read.Dir, name string) string {
	top, _, below := strings.Cut(name, "/")
	inStructure := slices.Contains([]string{derive.CommitLogDir, derive.QueueDir, derive.ExtensionDir, derive.BatchQueueDir, derive.IndexDir, derive.TransactionDir}, top)
	isOpened := inStructure || slices.Contains([]string{derive.ConfigDir, derive.CheckpointFile, layout.Abort, recovery.LockFile}, top)
	switch {
	case inStructure && below:
		return "is a symbolic link, which opening for writing refuses or skips"
	case name == derive.CommitLogDir:
		return ""
	case isOpened && leavesStore(d, name):
		return "is a symbolic link that leads out of the store, which opening for writing does not follow"
	}
	return ""
}

// maxLinks limits a chain of links, as the kernel does.
const maxLinks = 40

// leavesStore reports whether a symbolic link leads out of the store. It returns false for an unreadable link.
func leavesStore(d *read.Dir, name string) bool {
	for range maxLinks {
		target, err := fs.ReadLink(d.FS, name)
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
