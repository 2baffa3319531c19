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

	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Broadcast consumers of one group may run side by side on one machine with the same client id. Each has a place of its own below the folder
// <directory>/<client id>/<group>, which it holds by a lock:
//
//	offsets.json, offsets.lock      of the first consumer; the file is where Java has it
//	2/offsets.json, 2/offsets.lock  of the second, and so on
//	shared.json                     offsets.json as it was before there were locks: each new place begins there, since several may have shared it
//	places.lock                     held while a consumer looks for its place
const (
	placeLock  = "offsets.lock"
	sharedFile = "shared.json"
	placesLock = "places.lock"
)

// placesWait is how long a consumer waits for another one that looks for its place.
const placesWait = 5 * time.Second

// sameStop is how far apart consumers may have ended that are started again in any order. Nothing tells which place was whose then, so that each
// begins with the lowest offsets of these places: messages may come twice, and none is missed.
const sameStop = 24 * time.Hour

// place is the offsets of one consumer.
type place struct {
	*localOffsets
	lock io.Closer // nil where the file system has no locks
	used time.Time // when a consumer last had it; zero: never
}

// claimPlace finds the place of a broadcast consumer that starts, and its offsets. The place is its own until the lock is closed.
func claimPlace(base *localOffsets, log *slog.Logger) (*place, map[Queue]int64, error) {
	all, err := waitForLock(base.dir)
	if err != nil {
		log.Warn("no lock for broadcast offsets; a second consumer of the group on this machine would share them", "folder", base.dir, "err", err)
		offsets, err := base.load()
		return &place{localOffsets: base}, offsets, err
	}
	defer func() { _ = all.Close() }() // it was only held
	if err := keepShared(base.dir); err != nil {
		return nil, nil, err
	}
	free, err := freePlaces(base.dir)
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

// waitForLock takes the lock of those who look for a place.
func waitForLock(dir string) (io.Closer, error) {
	for until := time.Now().Add(placesWait); ; time.Sleep(placesWait / 500) {
		lock, err := lockFile(dir, placesLock)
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

// keepShared copies offsets that were written without a lock, for all that may have shared them.
func keepShared(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, placeLock)); err == nil {
		return nil
	}
	for _, name := range []string{localOffsetsFile, localOffsetsBackup} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if _, damaged := ParseOffsets(b); err == nil && damaged == nil {
			return safefile.WriteFile(filepath.Join(dir, sharedFile), b, localOffsetsPerm)
		}
	}
	return nil
}

// freePlaces takes the locks of all places that nobody has, or of a new one if there are none. The one that was used last comes first.
func freePlaces(dir string) (free []*place, err error) {
	for n := 1; ; n++ {
		p := &place{localOffsets: &localOffsets{dir}}
		if n > 1 {
			p.dir = filepath.Join(dir, strconv.Itoa(n))
		}
		info, err := os.Stat(filepath.Join(p.dir, placeLock))
		if err == nil {
			p.used = info.ModTime()
		} else if len(free) > 0 {
			break // a new place is not needed
		}
		if p.lock, err = lockFile(p.dir, placeLock); errors.Is(err, mappedfile.ErrLocked) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("place of broadcast offsets: %w", err)
		}
		if free = append(free, p); p.used.IsZero() {
			break
		}
	}
	slices.SortStableFunc(free, func(a, b *place) int { return b.used.Compare(a.used) })
	return free, nil
}

// lowestOffsets returns the offsets for a consumer that may have had any of the places which were used at about the same time, and stores them in
// these places for the consumers that come next.
func lowestOffsets(free []*place, dir string) (map[Queue]int64, error) {
	lowest := map[Queue]int64{}
	last := 0
	for i, p := range free {
		if free[0].used.Sub(p.used) > sameStop {
			break
		}
		offsets, err := p.loadOr(filepath.Join(dir, sharedFile))
		if err != nil {
			return nil, err
		}
		for q, offset := range offsets {
			if low, there := lowest[q]; !there || offset < low {
				lowest[q] = offset
			}
		}
		last = i
	}
	for _, p := range free[:last+1] {
		if last > 0 {
			if err := p.save(lowest); err != nil {
				return nil, err
			}
		}
	}
	return lowest, nil
}

// touch notes that the place is in use.
func (p *place) touch() {
	if p.lock != nil {
		now := time.Now()
		_ = os.Chtimes(filepath.Join(p.dir, placeLock), now, now) // at worst the next start takes another place for its own
	}
}

// release gives the place back. A second call does nothing.
func (p *place) release() error {
	if p.lock == nil {
		return nil
	}
	p.touch()
	lock := p.lock
	p.lock = nil
	return lock.Close()
}
