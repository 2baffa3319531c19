package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// IdleQueuesFile holds the [IdleQueues]. RocketMQ ignores it.
const IdleQueuesFile = layout.Ends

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

// ByTopic returns the offsets by topic and queue id.
func (q IdleQueues) ByTopic() map[string]map[int32]int64 {
	queues := make(map[string]map[int32]int64)
	for key, at := range q {
		topic, id, ok := SplitIdleKey(key)
		if !ok {
			continue
		}
		if queues[topic] == nil {
			queues[topic] = make(map[int32]int64)
		}
		queues[topic][id] = at
	}
	return queues
}

// LoadIdleQueues reads [IdleQueuesFile]. A missing file yields no queues. So does an unreadable one, with the reason in
// damaged; its queues then restart at offset 0, as in RocketMQ.
func LoadIdleQueues[F File](fsys FS[F]) (q IdleQueues, damaged, err error) {
	var file struct {
		Queues IdleQueues `json:"queues"`
	}
	damaged, err = readJSON(fsys, IdleQueuesFile, maxFile, &file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if damaged != nil {
		return IdleQueues{}, fmt.Errorf("%s: %w", IdleQueuesFile, damaged), nil
	}
	for key, at := range file.Queues {
		if at < 0 {
			delete(file.Queues, key)
		}
	}
	if file.Queues == nil {
		file.Queues = IdleQueues{}
	}
	return file.Queues, nil, nil
}

// SaveIdleQueues writes [IdleQueuesFile] atomically and durably. If the file would be too large to load, it changes
// nothing and returns [ErrTooLarge].
func SaveIdleQueues[F File](fsys FS[F], q IdleQueues) error {
	b, err := json.MarshalIndent(map[string]IdleQueues{"queues": q}, "", "\t")
	if err != nil {
		return err
	}
	if len(b) > maxFile {
		return fmt.Errorf("%s was not changed: %w: %d bytes, the limit is %d", IdleQueuesFile, ErrTooLarge, len(b), maxFile)
	}
	return replaceFile(fsys, IdleQueuesFile, b)
}
