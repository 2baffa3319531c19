package read

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/inspect/internal/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// With configManagerVersion=v1 each table has its own database. With v2 all tables share settingsDatabase.
const (
	topicsDatabase   = layout.TopicsDatabase
	groupsDatabase   = layout.GroupsDatabase
	offsetsDatabase  = layout.OffsetsDatabase
	settingsDatabase = layout.SettingsDatabase
)

// rocksTable describes where RocksDB keeps the contents of one JSON file.
type rocksTable struct {
	file, member string // the file, and the member that holds the table
	database     string // v1
	number       byte   // v2
}

// rocksSettings returns, for each JSON file that RocksDB replaces, a function that renders the file.
func (d *Dir) rocksSettings(view fs.FS) map[string]func() ([]byte, error) {
	files := make(map[string]func() ([]byte, error))
	shared := d.hasDatabase(settingsDatabase)
	for _, t := range []rocksTable{
		{layout.Topics, "topicConfigTable", topicsDatabase, 3},
		{layout.Groups, "subscriptionGroupTable", groupsDatabase, 4},
		{layout.ConsumerOffsets, "offsetTable", offsetsDatabase, 1},
	} {
		render := t.renderV1
		if shared {
			render = t.renderV2
		} else if !d.hasDatabase(t.database) {
			continue
		}
		files[t.file] = sync.OnceValues(func() ([]byte, error) {
			b, err := render(d.WithFS(view))
			if err != nil {
				return nil, databaseError(err)
			}
			return b, nil
		})
	}
	return files
}

// renderV1 reads a database whose keys are names and whose values are JSON.
func (t rocksTable) renderV1(d *Dir) ([]byte, error) {
	db, err := d.OpenDatabase(t.database)
	if err != nil {
		return nil, err
	}
	families := map[string]map[string]json.RawMessage{rocksdb.DefaultFamily: {}, "forbidden": {}, "kvDataVersion": {}}
	for family, rows := range families {
		for p, err := range db.Scan(family, nil, nil) {
			if err != nil {
				return nil, err
			}
			var wrapper struct{ OffsetTable json.RawMessage }
			if json.Unmarshal(p.Value, &wrapper) != nil {
				return nil, badPair(t.database, p)
			}
			rows[string(p.Key)] = bytes.Clone(p.Value)
			if t.database == offsetsDatabase && wrapper.OffsetTable != nil {
				rows[string(p.Key)] = wrapper.OffsetTable
			}
		}
	}
	file := map[string]any{t.member: families[rocksdb.DefaultFamily]}
	if t.database == groupsDatabase {
		file["forbiddenTable"] = families["forbidden"]
	}
	var version struct{ Counter int64 }
	if raw := families["kvDataVersion"]["kvDataVersionKey"]; json.Unmarshal(raw, &version) == nil {
		file["dataVersion"] = raw
	}
	// A starting broker imports a JSON file that has a higher counter than the database.
	if stored, err := d.Stored().ReadPrefix(t.file, storefs.MaxConfig); err == nil {
		values, _ := config.Values(t.file, stored)
		if counter, _ := strconv.ParseInt(values["dataVersion.counter"], 10, 64); counter > version.Counter {
			return stored, nil
		}
	}
	return json.MarshalIndent(file, "", "\t")
}

// renderV2 reads one table of the shared database. Its keys are 01, the table's number (2 bytes), 02 and a name.
func (t rocksTable) renderV2(d *Dir) ([]byte, error) {
	db, err := d.OpenDatabase(settingsDatabase)
	if err != nil {
		return nil, err
	}
	rows := make(map[string]any)
	for p, err := range db.Scan(rocksdb.DefaultFamily, []byte{1, 0, t.number, 2}, []byte{1, 0, t.number, 3}) {
		if err != nil {
			return nil, err
		}
		name, rest := cutName(p.Key[4:])
		switch {
		case t.database == offsetsDatabase && addOffset(rows, name, rest, p.Value):
		case t.database != offsetsDatabase && name != "" && len(p.Value) > 0 && json.Valid(p.Value[1:]):
			rows[name] = json.RawMessage(bytes.Clone(p.Value[1:]))
		default:
			return nil, badPair(settingsDatabase, p)
		}
	}
	if t.database == topicsDatabase {
		d.addGroupTopics(rows)
	}
	return json.MarshalIndent(map[string]any{t.member: rows}, "", "\t")
}

// cutName removes a 2-byte length, that many bytes and a separator from b. The name is "" if b is too short.
func cutName(b []byte) (name string, rest []byte) {
	if len(b) < 2 {
		return "", nil
	}
	end := 2 + int(binary.BigEndian.Uint16(b))
	if end > len(b) {
		return "", nil
	}
	return string(b[2:end]), b[min(end+1, len(b)):]
}

// addOffset adds a group's offset, whose key continues with the topic and the queue id. It reports whether both fit.
func addOffset(rows map[string]any, group string, key, value []byte) bool {
	topic, id := cutName(key)
	if len(id) != 4 || len(value) != 8 {
		return false
	}
	offsets, ok := rows[topic+"@"+group].(map[int32]int64)
	if !ok {
		offsets = make(map[int32]int64)
		rows[topic+"@"+group] = offsets
	}
	offsets[int32(binary.BigEndian.Uint32(id))] = int64(binary.BigEndian.Uint64(value))
	return true
}

// addGroupTopics adds the retry and dead-letter topics that have queues. With v2 the broker does not store them.
func (d *Dir) addGroupTopics(rows map[string]any) {
	topics, _ := d.Topics() // reading the queues reports the error
	for _, name := range topics {
		if rows[name] != nil || !strings.HasPrefix(name, names.RetryPrefix) && !strings.HasPrefix(name, names.DeadLetterPrefix) {
			continue
		}
		if queues, _ := d.topicQueues(path.Join(derive.QueueDir, name), name, finding.Ignore); len(queues) > 0 {
			n := queues[len(queues)-1].QueueID + 1
			rows[name] = map[string]any{"topicName": name, "readQueueNums": n, "writeQueueNums": n, "perm": config.PermRead | config.PermWrite}
		}
	}
}
