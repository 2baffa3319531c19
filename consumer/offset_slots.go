package consumer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Broadcast consumers of one group may run on one machine with the same client id. Each locks its own slot in
// <directory>/<client id>/<group>:
//
//	offsets.json, offsets.lock      the first slot, at the path that Java uses
//	2/offsets.json, 2/offsets.lock  the second slot, and so on
//	shared.json                     a copy of an offsets.json written without a lock; new slots start from it
//	places.lock                     held while a consumer chooses its slot
const (
	slotLock   = "offsets.lock"
	sharedFile = "shared.json"
	slotsLock  = "places.lock"
)

// slotsWait limits the wait while another consumer chooses its slot.
const slotsWait = 5 * time.Second

// Slots last used within sameStop of each other cannot be matched to restarting consumers. Each consumer then starts at
// the lowest offsets of those slots, so messages may repeat but none is missed.
const sameStop = 24 * time.Hour

// slot holds one consumer's offset file and lock.
type slot struct {
	*localOffsets
	lock io.Closer // nil where the file system has no locks
	used time.Time // time of last use; zero for a new slot
}

// claimSlot locks a slot for a starting broadcast consumer and returns its offsets.
func claimSlot(base *localOffsets, log *slog.Logger) (*slot, map[Queue]int64, error) {
	all, err := waitForLock(base.dir)
	if err != nil {
		log.Warn("no lock for broadcast offsets; a second consumer of the group on this machine would share them", "folder", base.dir, "err", err)
		offsets, err := base.load("")
		return &slot{localOffsets: base}, offsets, err
	}
	defer func() { _ = all.Close() }() // nothing was written
	if err := keepShared(base.dir); err != nil {
		return nil, nil, err
	}
	free, err := freeSlots(base.dir)
	if err != nil {
		return nil, nil, err
	}
	offsets, err := lowestOffsets(free, base.dir)
	for _, other := range free[1:] {
		err = errors.Join(err, other.lock.Close())
	}
	if err != nil {
		return nil, nil, errors.Join(err, free[0].lock.Close())
	}
	free[0].touch()
	return free[0], offsets, nil
}

// waitForLock acquires the lock that serializes the choice of slots.
func waitForLock(dir string) (io.Closer, error) {
	for until := time.Now().Add(slotsWait); ; time.Sleep(slotsWait / 500) {
		lock, err := lockFile(dir, slotsLock)
		if !errors.Is(err, mappedfile.ErrLocked) || time.Now().After(until) {
			return lock, err
		}
	}
}

func lockFile(dir, name string) (io.Closer, error) {
	folder, err := mappedfile.OpenDir(dir, nil)
	if err != nil {
		return nil, err
	}
	lock, err := folder.Lock(name)
	return lock, errors.Join(err, folder.(io.Closer).Close())
}

// keepShared copies an offset file that was written without a lock, because several consumers may have shared it.
func keepShared(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, slotLock)); err == nil {
		return nil
	}
	for _, name := range []string{localOffsetsFile, localOffsetsBackup} {
		b, err := safefile.ReadFile(filepath.Join(dir, name), maxLocalOffsets)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, safefile.ErrTooLarge) {
			return err
		}
		if _, damaged := route.ParseOffsets(b); err == nil && damaged == nil {
			return safefile.WriteFile(filepath.Join(dir, sharedFile), b, localOffsetsPerm)
		}
	}
	return nil
}

// freeSlots locks all unused slots, or a new slot if there are none. The most recently used slot comes first.
func freeSlots(dir string) (free []*slot, err error) {
	for n := 1; ; n++ {
		p := &slot{localOffsets: &localOffsets{dir}}
		if n > 1 {
			p.dir = filepath.Join(dir, strconv.Itoa(n))
		}
		info, err := os.Stat(filepath.Join(p.dir, slotLock))
		if err == nil {
			p.used = info.ModTime()
		} else if len(free) > 0 {
			break // no new slot is needed
		}
		if p.lock, err = lockFile(p.dir, slotLock); errors.Is(err, mappedfile.ErrLocked) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("lock broadcast offsets: %w", err)
		}
		free = append(free, p)
		if p.used.IsZero() {
			break
		}
	}
	slices.SortStableFunc(free, func(a, b *slot) int { return b.used.Compare(a.used) })
	return free, nil
}

// lowestOffsets returns each queue's lowest offset among the recently used slots. It also saves the result in those slots
// for the consumers that start next.
func lowestOffsets(free []*slot, dir string) (map[Queue]int64, error) {
	lowest := map[Queue]int64{}
	recent := slices.DeleteFunc(slices.Clone(free), func(p *slot) bool { return free[0].used.Sub(p.used) > sameStop })
	for _, p := range recent {
		offsets, err := p.load(filepath.Join(dir, sharedFile))
		if err != nil {
			return nil, err
		}
		for q, offset := range offsets {
			if low, exists := lowest[q]; !exists || offset < low {
				lowest[q] = offset
			}
		}
	}
	if len(recent) > 1 {
		for _, p := range recent {
			if err := p.save(lowest); err != nil {
				return nil, err
			}
		}
	}
	return lowest, nil
}

// touch records that the slot is in use.
func (p *slot) touch() {
	if p.lock != nil {
		now := time.Now()
		_ = os.Chtimes(filepath.Join(p.dir, slotLock), now, now) // at worst the next start picks another slot
	}
}

// release unlocks the slot. A second call does nothing.
func (p *slot) release() error {
	if p.lock == nil {
		return nil
	}
	p.touch()
	lock := p.lock
	p.lock = nil
	return lock.Close()
}
