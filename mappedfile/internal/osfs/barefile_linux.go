package osfs

import (
	"io"
	"io/fs"

	"golang.org/x/sys/unix"
)

// bareFile is a file that is open for reading. It is cheaper to open and close than an [os.File]. In return it must be
// closed, and not while another call runs.
type bareFile struct {
	fd   int // -1 after Close
	name string
	fsys fs.StatFS
}

// Read implements io.Reader.
func (f *bareFile) Read(b []byte) (int, error) {
	return f.read(b, func() (int, error) { return unix.Read(f.fd, b) })
}

// ReadAt implements io.ReaderAt.
func (f *bareFile) ReadAt(b []byte, off int64) (n int, err error) {
	for n < len(b) && err == nil {
		var got int
		got, err = f.read(b[n:], func() (int, error) { return unix.Pread(f.fd, b[n:], off+int64(n)) })
		n += got
	}
	return n, err
}

// read makes a system call that fills b, and converts its result.
func (f *bareFile) read(b []byte, call func() (int, error)) (int, error) {
	var n int
	if err := retry(func() (err error) { n, err = call(); return err }); err != nil {
		return 0, f.pathError("read", err)
	}
	if n == 0 && len(b) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// Seek implements io.Seeker. It also accepts SEEK_DATA.
func (f *bareFile) Seek(offset int64, whence int) (int64, error) {
	at, err := unix.Seek(f.fd, offset, whence)
	return max(at, 0), f.pathError("seek", err)
}

// Stat implements fs.File.
func (f *bareFile) Stat() (fs.FileInfo, error) { return f.fsys.Stat(f.name) }

// Fd returns the file's descriptor.
func (f *bareFile) Fd() uintptr { return uintptr(f.fd) }

// Close implements io.Closer.
func (f *bareFile) Close() error {
	fd := f.fd
	f.fd = -1
	return f.pathError("close", unix.Close(fd))
}

func (f *bareFile) pathError(op string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: f.name, Err: err}
}
