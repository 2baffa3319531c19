package tiered

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// floor hides the first messages of a queue.
type floor struct {
	Offset int64 `json:"offset"`
	// Time is when the removal was stored, in ms. A queue that RocketMQ began later is another one, and has no floor.
	Time int64 `json:"time"`
	// Restarted says that the hidden messages belong to an earlier queue of that name. Time is then that of the last one.
	Restarted bool `json:"restarted,omitempty"`
}

// floors is the content of [FloorsFile], by "TOPIC/QUEUE".
type floors struct {
	mu      sync.Mutex
	saved   map[string]floor
	changed bool // the file lacks a part of saved
}

func (f *floors) load(store mappedfile.FS) error {
	b, err := safefile.Read(store, FloorsFile, layout.Limit(FloorsFile))
	if err == nil {
		err = json.Unmarshal(b, &f.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w; restore the file, or delete it to see the removed messages of tiered storage again", FloorsFile, err)
	}
	return nil
}

func (f *floors) of(n Name) floor {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.saved[n.String()]
}

// raise sets a floor unless current, the one in effect, is as high.
func (f *floors) raise(n Name, to floor, current *atomic.Int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := current.Load()
	current.Store(max(old, to.Offset))
	if f.saved == nil {
		f.saved = map[string]floor{}
	}
	if to.Offset > old {
		f.saved[n.String()], f.changed = to, true
	}
}

func (f *floors) save(store mappedfile.FS) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.changed {
		return nil
	}
	b, err := json.MarshalIndent(f.saved, "", "\t")
	if err == nil {
		err = safefile.Replace[mappedfile.File](store, FloorsFile, b, 0o640)
	}
	f.changed = err != nil
	return err
}
