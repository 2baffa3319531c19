package tiered

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// floor hides the first messages of a queue.
type floor struct {
	Offset int64 `json:"offset"`
	// Time is when the removal was stored, in ms. A queue that RocketMQ began later is another one, and has no floor.
	Time int64 `json:"time"`
}

// floors is the content of [FloorsFile], by "TOPIC/QUEUE".
type floors struct {
	mu    sync.Mutex
	saved map[string]floor
}

func (f *floors) load(store mappedfile.FS) error {
	b, err := readFile(store, FloorsFile)
	if err == nil {
		b, _ = fastjson.ToUTF8(b)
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
