package repair

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// findWriter searches for another process that has store files open or mapped for writing. sure is false if one may
// be hidden.
func findWriter(dir string, logs []string) (w writer, sure bool, err error) {
	s, err := findStoreFiles(dir, logs)
	if err != nil || len(s.trees) == 0 {
		return writer{}, true, err
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return s.probeLeases()
	}
	_, err = os.Stat("/proc/1")
	hidden, own := err != nil, false // hidepid hides the processes of other users
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		proc := filepath.Join("/proc", e.Name())
		writes, err := s.writtenBy(proc)
		switch {
		case errors.Is(err, fs.ErrPermission):
			hidden = true
		case err != nil || !writes: // an error means that the process has exited
		case pid == os.Getpid(), s.onlyInherited(proc):
			own = true
		default:
			name, _ := os.ReadFile(filepath.Join(proc, "comm"))
			return writer{pid: pid, name: strings.TrimSpace(string(name))}, true, nil
		}
	}
	if !hidden {
		return writer{own: own}, true, nil
	}
	if own { // the lease test would detect this process
		return writer{own: true}, false, nil
	}
	return s.probeLeases()
}

// storeFiles recognizes the open files that belong to a store.
type storeFiles struct {
	trees []string // resolved paths of files and folders
	// busy lists files that a running broker always maps and that snapshots never hard-link. A broker in a container
	// sees other paths, so these files are also matched by device and inode.
	busy   []string
	inodes map[string]bool
}

func findStoreFiles(dir string, logs []string) (*storeFiles, error) {
	s := &storeFiles{inodes: make(map[string]bool)}
	for _, name := range []string{
		derive.CommitLogDir, recovery.QueueDir, layout.Extensions, derive.BatchQueueDir, recovery.IndexDir, layout.Transactions,
		derive.CheckpointFile, recovery.LockFile,
	} {
		logs = append(logs, filepath.Join(dir, name))
	}
	for _, name := range logs {
		tree, err := filepath.EvalSymlinks(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			tree, err = filepath.Abs(tree)
		}
		if err != nil {
			return nil, err
		}
		s.trees = append(s.trees, tree)
		if filepath.Base(name) == derive.CheckpointFile {
			s.add(tree)
			continue
		}
		if filepath.Base(name) != derive.CommitLogDir {
			continue
		}
		if files, err := os.ReadDir(tree); err == nil && len(files) > 0 {
			s.add(filepath.Join(tree, files[len(files)-1].Name()))
		}
	}
	return s, nil
}

func (s *storeFiles) add(file string) {
	info, err := os.Stat(file)
	if err != nil {
		return // gone meanwhile
	}
	if at, ok := info.Sys().(*syscall.Stat_t); ok && info.Mode().IsRegular() {
		s.busy = append(s.busy, file)
		major, minor := at.Dev>>8&0xfff|at.Dev>>32&^0xfff, at.Dev&0xff|at.Dev>>12&^0xff
		s.inodes[fmt.Sprintf("%02x:%02x %d", major, minor, at.Ino)] = true
	}
}

// has reports whether a path, as a process sees it, belongs to the store.
func (s *storeFiles) has(proc, file string) bool {
	for _, tree := range s.trees {
		if file == tree || strings.HasPrefix(file, tree+"/") {
			// A container may have another store at the same path.
			ours, err := os.Stat(tree)
			theirs, theirErr := os.Stat(filepath.Join(proc, "root", tree))
			return err != nil || theirErr != nil || os.SameFile(ours, theirs)
		}
	}
	return false
}

// writtenBy reports whether a process has a file of the store open or mapped for writing.
func (s *storeFiles) writtenBy(proc string) (bool, error) {
	links, err := os.ReadDir(filepath.Join(proc, "fd"))
	if err != nil {
		return false, err
	}
	for _, l := range links {
		to, err := os.Readlink(filepath.Join(proc, "fd", l.Name()))
		if err == nil && s.has(proc, to) && openForWriting(filepath.Join(proc, "fdinfo", l.Name())) {
			return true, nil
		}
	}
	f, err := os.Open(filepath.Join(proc, "maps"))
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // it was only read
	for lines := bufio.NewScanner(f); lines.Scan(); {
		// 7f5c8c000000-7f5c8c021000 rw-s 00000000 fd:01 1234567      /data/store/checkpoint
		_, rest, _ := bytes.Cut(lines.Bytes(), []byte(" "))
		if len(rest) < 4 || rest[1] != 'w' || rest[3] != 's' {
			continue
		}
		fields := strings.SplitN(string(rest), " ", 5)
		if len(fields) < 5 {
			continue
		}
		inode, file := fields[2]+" "+fields[3], strings.TrimLeft(fields[4], " ")
		if s.inodes[inode] || s.has(proc, file) {
			return true, nil
		}
	}
	return false, nil
}

// onlyInherited reports whether a process that seemed to write is our own child between fork and exec, where it shares
// our files.
func (s *storeFiles) onlyInherited(proc string) bool {
	const parentField, flagsField, forkedWithoutExec = 1, 6, 0x40
	stat, _ := os.ReadFile(filepath.Join(proc, "stat")) // waits for an exec that is under way; empty after an exit
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) > flagsField && fields[parentField] != "0" { // a process loses its parent as it exits
		if fields[parentField] != strconv.Itoa(os.Getpid()) {
			return false
		}
		if flags, _ := strconv.ParseUint(fields[flagsField], 10, 64); flags&forkedWithoutExec != 0 {
			return true
		}
	}
	writes, _ := s.writtenBy(proc) // the exec may have come since the first look
	return !writes
}

// openForWriting reports whether the flags in an fdinfo file allow writing.
func openForWriting(fdinfo string) bool {
	text, err := os.ReadFile(fdinfo)
	if err != nil {
		return false // closed meanwhile
	}
	_, flags, _ := strings.Cut(string(text), "flags:")
	flags, _, _ = strings.Cut(strings.TrimSpace(flags), "\n")
	n, err := strconv.ParseInt(flags, 8, 64)
	return err == nil && n&syscall.O_ACCMODE != syscall.O_RDONLY
}

// probeLeases requests read leases on the busy files. The kernel refuses a lease while any process has the file open
// or mapped for writing. Only the file's owner may request one.
func (s *storeFiles) probeLeases() (w writer, sure bool, err error) {
	sure = true
	for _, name := range s.busy {
		written, err := leaseRefused(name)
		if written {
			return writer{pid: -1}, true, nil
		}
		sure = sure && err == nil
	}
	return writer{}, sure, nil
}

// leaseRefused reports whether some process, this one included, has a file open or mapped for writing.
func leaseRefused(name string) (written bool, err error) {
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // also releases the lease
	raw, err := f.SyscallConn()
	if err != nil {
		return false, err
	}
	var refused syscall.Errno
	err = raw.Control(func(fd uintptr) {
		if _, _, refused = syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETLEASE, syscall.F_RDLCK); refused == 0 {
			_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETLEASE, syscall.F_UNLCK)
		}
	})
	switch {
	case err != nil || refused == 0:
		return false, err
	case refused == syscall.EAGAIN:
		return true, nil
	}
	return false, refused
}
