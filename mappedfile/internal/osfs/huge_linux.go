package osfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// CacheHuge puts n bytes at off into the page cache, as one huge page if the file system can. Unlike a write, it leaves
// the file unlocked meanwhile. It uses a mapping of its own, because the advice would stay and make later reads huge too.
func (f *File) CacheHuge(off, n int64) error {
	if pageSize != smallPage { // a huge page would have 32 MiB or more
		return errors.ErrUnsupported
	}
	b, err := unix.Mmap(int(f.Fd()), off, int(n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	for _, advice := range [...]int{unix.MADV_RANDOM, unix.MADV_HUGEPAGE, unix.MADV_POPULATE_READ} {
		if err == nil {
			err = madviseOnce(b, advice)
		}
	}
	return errors.Join(err, unix.Munmap(b))
}
