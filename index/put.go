package index

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"runtime"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// TagPrefix makes a key of a tag.
const TagPrefix = "T#"

// Keys are the keys of one record of the commit log. The slices are read only during the call.
type Keys struct {
	Topic     []byte
	UniqueKey []byte // the value of UNIQ_KEY; empty: none
	Keys      []byte // the value of KEYS: words separated by single spaces; empty: none
	Tag       []byte // the value of TAGS; empty: none

	PhysicalOffset int64 // where the record starts
	StoreTimestamp int64 // ms
}

// Put indexes one record: its unique key, each word of its keys and its tag, as far as the dialect does. Put must be called
// for every record of the log in order, without keys for records whose kind is not indexed ([Indexed]). As in Java, the
// first record after the last file is full starts the next file. That file is named after the record's store time, so that
// a rebuilt index has the same names.
//
// Put skips records before the end offset of the last file. For the record at exactly that offset it adds only the missing
// keys. A replay may therefore start there, and a failed put may be repeated. (Java adds that record's keys again.)
//
// Errors: if the disk is full, the error matches syscall.ENOSPC; earlier keys stay, and a later call may succeed. Any other
// fault in mapped memory ([mappedfile.ErrFault]) and a failed sync are final: later calls return the same error. Other errors are
// [mappedfile.ErrClosed] and [mappedfile.ErrReadOnly]. Put allocates only when it creates a file.
func (x *Index) Put(k Keys) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hashes = x.AppendHashes(x.hashes[:0], k)
	return x.put(Hashed{Hashes: x.hashes, PhysicalOffset: k.PhysicalOffset, StoreTimestamp: k.StoreTimestamp})
}

// Hashed is one record with the hashes of its keys from [Index.AppendHashes]. The slice is read only during the call.
type Hashed struct {
	Hashes         []int32
	PhysicalOffset int64 // where the record starts
	StoreTimestamp int64 // ms
}

// PutRun is [Index.Put] for consecutive records whose keys were hashed before, perhaps on another goroutine. It holds one
// lock for all of them, and queries wait during that time.
func (x *Index) PutRun(records []Hashed) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for len(records) > 0 {
		n, err := x.putBehind(records)
		if records = records[n:]; err != nil || len(records) == 0 {
			return err
		}
		if err := x.put(records[0]); err != nil {
			return err
		}
		records = records[1:]
	}
	return nil
}

// ahead is how many records before its put the slots of a record are loaded. The slots of the first records are loaded at
// once.
const ahead = 8

// putBehind puts the first records, as long as they follow the last indexed one and the last file has blocks for them.
func (x *Index) putBehind(records []Hashed) (n int, err error) {
	if err := x.writable(); err != nil || len(x.files) == 0 {
		return 0, err
	}
	f, touched := x.files[len(x.files)-1], int32(0)
	if f.damaged != nil || f.reserved == 0 { // even reading a slot may need a block
		return 0, nil
	}
	err = mappedfile.Guard(f.path, func() error {
		for i := range min(ahead, len(records)) {
			touched |= f.touch(records[i].Hashes)
		}
		for ; n < len(records) && !f.full(); n++ {
			h := &records[n]
			if h.PhysicalOffset <= f.header.EndOffset || len(h.Hashes) > f.fit() {
				return nil
			}
			if next := n + ahead; next < len(records) {
				touched |= f.touch(records[next].Hashes)
			}
			for _, hash := range h.Hashes {
				f.put(&x.rules, hash, h)
			}
		}
		return nil
	})
	runtime.KeepAlive(touched) // otherwise the compiler removes the reads
	if err != nil {
		return n, x.failWrite(f, err)
	}
	return n, nil
}

// AppendHashes appends the hashes of a record's keys to dst, in the order and the form in which the index stores them. Any
// goroutine may call it at any time.
func (x *Index) AppendHashes(dst []int32, k Keys) []int32 {
	return x.appendHashes(dst, &k) // once inlined, this spares the caller a copy of k
}

func (x *Index) appendHashes(dst []int32, k *Keys) []int32 {
	unique, keys, hasTag := k.UniqueKey, k.Keys, x.rules.tag && len(k.Tag) > 0
	if !x.rules.uniqueKey {
		unique = nil
	}
	if len(unique)+len(keys) == 0 && !hasTag {
		return dst
	}
	prefix := topicHash(k.Topic)
	if len(unique) > 0 {
		dst = append(dst, x.rules.stored(keyHash(prefix, unique)))
	}
	for len(keys) > 0 {
		word := keys
		if i := bytes.IndexByte(keys, ' '); i >= 0 {
			word, keys = keys[:i], keys[i+1:]
		} else {
			keys = nil
		}
		if len(word) > 0 {
			dst = append(dst, x.rules.stored(keyHash(prefix, word)))
		}
	}
	if hasTag {
		dst = append(dst, x.rules.stored(keyHash(keyHash(prefix, TagPrefix), k.Tag)))
	}
	return dst
}

// put is Put for a caller that holds the lock.
func (x *Index) put(h Hashed) error {
	if err := x.writable(); err != nil {
		return err
	}
	if f := x.lastValid(); f != nil && h.PhysicalOffset <= f.header.EndOffset {
		if h.PhysicalOffset < f.header.EndOffset {
			return nil
		}
		done, err := x.already(h.PhysicalOffset)
		if err != nil {
			return err
		}
		if h.Hashes = h.Hashes[min(done, len(h.Hashes)):]; done > 0 && len(h.Hashes) == 0 {
			return nil
		}
	}
	if _, err := x.room(h.StoreTimestamp); err != nil {
		return err
	}
	for len(h.Hashes) > 0 {
		if err := x.putSome(&h); err != nil {
			return err
		}
	}
	return nil
}

// lastValid returns the newest file with a valid header, or nil.
func (x *Index) lastValid() *file {
	for _, f := range slices.Backward(x.files) {
		if f.damaged == nil {
			return f
		}
	}
	return nil
}

// already counts the entries at the end of the index that belong to the record at an offset.
func (x *Index) already(physicalOffset int64) (n int, err error) {
	for _, f := range slices.Backward(x.files) {
		if f.damaged != nil {
			continue
		}
		more := true
		err := mappedfile.Guard(f.path, func() error {
			for number := f.header.Keys(); more && number > 0; number-- {
				if more = f.entry(number).PhysicalOffset == physicalOffset; more {
					n++
				}
			}
			return nil
		})
		if err != nil || !more {
			return n, err
		}
	}
	return n, nil
}

// putSome writes as many of the entries of h as one file has blocks for, and removes them from h.
func (x *Index) putSome(h *Hashed) error {
	f, err := x.room(h.StoreTimestamp)
	if err != nil {
		return err
	}
	n, err := x.prepareKeys(f, h.Hashes)
	if err != nil {
		return err
	}
	err = mappedfile.Guard(f.path, func() error {
		for _, hash := range h.Hashes[:n] {
			f.put(&x.rules, hash, h)
		}
		return nil
	})
	if err != nil {
		return x.failWrite(f, err)
	}
	h.Hashes = h.Hashes[n:]
	return nil
}

// prepareKeys reserves blocks for the first of some keys, and returns how many can be written.
func (x *Index) prepareKeys(f *file, hashes []int32) (int, error) {
	if f.isYoung() && f.pending == nil {
		return 1, f.reserveKey(hashes[0])
	}
	if f.singly == 0 {
		err := x.prepareWrite(f)
		if !errors.Is(err, syscall.ENOSPC) || f.pending != nil {
			return min(len(hashes), max(f.fit(), 0)), err // none, if a young file has only applied its proof
		}
		f.singly = singleKeys
	}
	if err := f.reserveKey(hashes[0]); err != nil {
		return 0, err
	}
	f.singly--
	return 1, nil
}

// failWrite is fail for a fault while writing to f. A full disk is not final, because the write can be repeated.
func (x *Index) failWrite(f *file, err error) error {
	if err := mappedfile.WriteFault(f.h, f.shape.Size(), err); errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return x.fail(err)
}

// room returns the file for the next entry. It creates one if the last file is full or damaged.
func (x *Index) room(storeTime int64) (*file, error) {
	if n := len(x.files); n > 0 && x.files[n-1].damaged == nil && !x.files[n-1].full() {
		return x.files[n-1], nil
	}
	f, err := x.create(storeTime)
	if err != nil {
		return nil, err
	}
	x.files = append(x.files, f)
	x.newest = f.name
	x.opts.Logger.Info("new index file", "file", f.path)
	return f, nil
}

// create creates the next file, whose first record was stored at storeTime. File and name are durable when it returns.
func (x *Index) create(storeTime int64) (*file, error) {
	name, err := nextName(storeTime, x.newest)
	if err != nil {
		return nil, err
	}
	if len(x.files) == 0 {
		if err := x.makeDir(); err != nil {
			return nil, err
		}
	}
	f := &file{name: name, path: path.Join(x.dir, name), shape: x.shape}
	if f.h, err = x.fsys.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm); err != nil {
		return nil, err
	}
	if err := x.prepare(f); err != nil {
		return nil, errors.Join(err, f.close(), x.fsys.Remove(f.path))
	}
	return f, nil
}

// makeDir creates the directory and makes its name durable.
func (x *Index) makeDir() error {
	if err := x.fsys.MkdirAll(x.dir, dirPerm); err != nil {
		return err
	}
	for dir := path.Clean(x.dir); dir != "." && dir != "/"; {
		dir = path.Dir(dir)
		if err := x.fsys.SyncDir(dir); err != nil {
			return x.failSyncDir(dir, err)
		}
	}
	return nil
}

// prepare gives a new file its length, blocks and header, and makes it durable. As in Java, its header starts with the end
// values of the previous file, from which the first entry's time difference is counted.
func (x *Index) prepare(f *file) error {
	f.header.IndexCount = 1
	if last := x.lastValid(); last != nil {
		f.inherit(last.header)
	}
	if err := f.h.Truncate(f.shape.Size()); err != nil {
		return fmt.Errorf("make %s: %w", f.path, err)
	}
	young := len(x.files) == 0 && !f.hasOutgrownYouth()
	if err := f.reserveFirst(young); err != nil {
		return err
	}
	if err := f.mapAll(); err != nil {
		return err
	}
	if young {
		f.beginYouth()
	}
	err := mappedfile.Guard(f.path, func() error {
		h := f.header
		h.IndexCount = 0 // as in Java until the first entry
		h.put(f.b)
		return f.m.SyncRange(0, HeaderSize)
	})
	if err == nil {
		err = f.h.Sync()
	}
	if err != nil {
		return x.fail(fmt.Errorf("sync %s: %w", f.path, err))
	}
	if err := x.fsys.SyncDir(x.dir); err != nil {
		return x.failSyncDir(x.dir, err)
	}
	return nil
}

// failSyncDir is fail for the sync of a directory while a file is created or an expired one removed. A lack of
// descriptors is not final, because the sync did not start. The next put repeats it, and an expired file may return.
func (x *Index) failSyncDir(dir string, err error) error {
	err = fmt.Errorf("sync directory %s: %w", dir, err)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return err
	}
	return x.fail(err)
}

// inherit copies the end values of the previous file.
func (f *file) inherit(last Header) {
	if last.EndOffset > 0 {
		f.header.BeginOffset, f.header.EndOffset = last.EndOffset, last.EndOffset
	}
	if last.EndTimestamp > 0 {
		f.header.BeginTimestamp, f.header.EndTimestamp = last.EndTimestamp, last.EndTimestamp
	}
}
