package restore

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/saved"
)

// fitKept keeps the kept files right for a log that starts elsewhere than the store's did.
//
// An earlier start needs nothing, because the log wins over the list. But it must not begin inside a segment: the fillers before it
// would hide the kept records there. A later start may leave out what has ended a kept timer or job, so the kept files go too.
func (p *plan) fitKept(context.Context) error {
	size := p.state.SegmentSize
	switch inside := p.start % size; {
	case !p.state.HasKept():
	case p.start > p.state.LogStart:
		p.state.Files = slices.DeleteFunc(p.state.Files, saved.File.IsKept)
		p.warnf("the kept files are left out too, with all that the store had from before offset %d", p.state.LogStart)
	case inside > 0:
		p.start += size - inside
		p.warnf("the log starts at offset %d, because the backup has only a part of the segment before it", p.start)
	}
	return nil
}

// maxCachedParts is how many parts of kept files a view holds before it forgets those of all but one file.
const maxCachedParts = 16

// keptParts caches the parts of kept files. A reader follows the order of the log, but a file has its records by queue. So the
// reader jumps between all parts of one file, and a smaller cache would fetch a part for each record.
type keptParts struct {
	mu    sync.Mutex
	parts map[keptPart][]byte
}

type keptPart struct{ file, object string }

// fetcher returns fetch with the cache, for one file.
func (k *keptParts) fetcher(file string, fetch saved.Fetch) saved.Fetch {
	return func(object string) ([]byte, error) {
		k.mu.Lock()
		defer k.mu.Unlock()
		if data, ok := k.parts[keptPart{file, object}]; ok {
			return data, nil
		}
		if len(k.parts) >= maxCachedParts {
			maps.DeleteFunc(k.parts, func(p keptPart, _ []byte) bool { return p.file != file })
		}
		data, err := fetch(object)
		if err == nil {
			k.parts[keptPart{file, object}] = data
		}
		return data, err
	}
}
