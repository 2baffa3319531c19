package ownfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// IdleQueues holds the saved ends: it maps "topic@queueId" to the next offset of a queue whose files may not show it.
// An example is a queue whose files were all removed by retention.
type IdleQueues map[string]int64

// IdleKey returns a queue's key in [IdleQueues].
func IdleKey(topic string, queueID int32) string { return fmt.Sprintf("%s@%d", topic, queueID) }

// SplitIdleKey is the reverse of [IdleKey]; ok is false when key does not name a queue.
func SplitIdleKey(key string) (topic string, queueID int32, ok bool) {
	i := strings.LastIndexByte(key, '@')
	id, err := strconv.ParseInt(key[i+1:], 10, 32)
	if i < 0 || err != nil {
		return "", 0, false
	}
	return key[:i], int32(id), true
}

// LoadIdleQueues reads the saved ends. A missing file yields no queues. So does an unreadable one, with the reason in
// damaged; its queues then restart at offset 0, as in RocketMQ.
func LoadIdleQueues(fsys mappedfile.FS) (q IdleQueues, damaged, err error) {
	var file struct {
		Queues IdleQueues `json:"queues"`
	}
	damaged, err = read(fsys, layout.Ends, layout.MaxSettings, func(b []byte) error { return json.Unmarshal(b, &file) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if damaged != nil {
		return IdleQueues{}, fmt.Errorf("%s: %w", layout.Ends, damaged), nil
	}
	maps.DeleteFunc(file.Queues, func(_ string, at int64) bool { return at < 0 })
	if file.Queues == nil {
		file.Queues = IdleQueues{}
	}
	return file.Queues, nil, nil
}

// SaveIdleQueues writes the saved ends atomically and durably. If the file would be too large to load, it changes
// nothing and returns [config.ErrTooLarge].
func SaveIdleQueues(fsys mappedfile.FS, q IdleQueues) error {
	b, err := json.MarshalIndent(map[string]IdleQueues{"queues": q}, "", "\t")
	if err != nil {
		return err
	}
	if len(b) > layout.MaxSettings {
		return fmt.Errorf("%s was not changed: %w: %d bytes, the limit is %d", layout.Ends, config.ErrTooLarge, len(b), layout.MaxSettings)
	}
	return replaceFile(fsys, layout.Ends, b)
}
