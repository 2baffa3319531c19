package read

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"io/fs"
	"maps"
	"path"
	"strconv"
	"sync"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// rocksTable describes where RocksDB keeps the contents of one JSON file. With configManagerVersion=v1 each table has its own
// database, or a family of layout.SingleDatabase. With v2 all tables share layout.SettingsDatabase.
type rocksTable struct {
	file, member string // the file, and the member that holds the table
	database     string // v1
	family       string // v1, in the single database
	number       byte   // v2
}

// rocksSettings returns, for each JSON file that RocksDB replaces, a function that renders the file.
func (d *Dir) rocksSettings(view fs.FS) map[string]func() ([]byte, error) {
	files := make(map[string]func() ([]byte, error))
	shared := d.hasDatabase(layout.SettingsDatabase)
	for _, t := range []rocksTable{
		{layout.Topics, "topicConfigTable", layout.TopicsDatabase, "topic", 3},
		{layout.Groups, "subscriptionGroupTable", layout.GroupsDatabase, "subscriptionGroup", 4},
		{layout.ConsumerOffsets, "offsetTable", layout.OffsetsDatabase, "consumerOffset", 1},
	} {
		render := t.renderV1
		if shared {
			render = t.renderV2
		} else if !d.hasDatabase(t.database) && !d.hasDatabase(layout.SingleDatabase) {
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
	if _, err := fs.Stat(d.FS, layout.LMQOffsets); err == nil && files[layout.ConsumerOffsets] != nil { // it dates from before the database
		files[layout.LMQOffsets] = files[layout.ConsumerOffsets]
		delete(files, layout.ConsumerOffsets)
	}
	return files
}

// rowsV1 is one table in a database whose keys are names and whose values are JSON.
type rowsV1 struct {
	rows, forbidden, versions map[string]json.RawMessage
	counter                   int64
}

const versionKey = "kvDataVersionKey"

// readV1 reads a table from two families. Its counter is -1 if there is no such database.
func (t rocksTable) readV1(d *Dir, dir, family, versions string) (*rowsV1, error) {
	v := &rowsV1{map[string]json.RawMessage{}, map[string]json.RawMessage{}, map[string]json.RawMessage{}, -1}
	if !d.hasDatabase(dir) {
		return v, nil
	}
	db, err := d.OpenDatabase(dir)
	if err != nil {
		return nil, err
	}
	for name, rows := range map[string]map[string]json.RawMessage{family: v.rows, "forbidden": v.forbidden, versions: v.versions} {
		for p, err := range db.Scan(name, nil, nil) {
			if err != nil {
				return nil, err
			}
			var wrapper struct{ OffsetTable json.RawMessage }
			if json.Unmarshal(p.Value, &wrapper) != nil {
				return nil, badPair(dir, p)
			}
			rows[string(p.Key)] = bytes.Clone(p.Value)
			if t.database == layout.OffsetsDatabase && wrapper.OffsetTable != nil {
				rows[string(p.Key)] = wrapper.OffsetTable
			}
		}
	}
	var version struct{ Counter int64 }
	if json.Unmarshal(v.versions[versionKey], &version) != nil {
		clear(v.versions)
	}
	v.counter = max(0, version.Counter)
	return v, nil
}

// renderV1 reads a table as a starting broker does. The table's own database overrides the single one if its counter is higher.
func (t rocksTable) renderV1(d *Dir) ([]byte, error) {
	v, err := t.readV1(d, layout.SingleDatabase, t.family, t.family+"Version")
	own, ownErr := t.readV1(d, t.database, rocksdb.DefaultFamily, "kvDataVersion")
	if err = cmp.Or(err, ownErr); err != nil {
		return nil, err
	}
	if own.counter > v.counter {
		maps.Copy(v.rows, own.rows)
		maps.Copy(v.forbidden, own.forbidden)
		v.versions, v.counter = own.versions, own.counter
	}
	file := map[string]any{t.member: v.rows}
	if t.database == layout.GroupsDatabase {
		file["forbiddenTable"] = v.forbidden
	}
	if raw := v.versions[versionKey]; raw != nil {
		file["dataVersion"] = raw
	}
	// A starting broker imports a JSON file that has a higher counter than the database.
	if stored, err := d.Stored().ReadPrefix(t.file, storefs.MaxConfig); err == nil {
		values, _ := config.Values(t.file, stored)
		if counter, _ := strconv.ParseInt(values["dataVersion.counter"], 10, 64); counter > v.counter {
			return stored, nil
		}
	}
	return json.MarshalIndent(file, "", "\t")
}

// renderV2 reads one table of the shared database. Its keys are 01, the table's number (2 bytes), 02 and a name.
func (t rocksTable) renderV2(d *Dir) ([]byte, error) {
	db, err := d.OpenDatabase(layout.SettingsDatabase)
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
		case t.database == layout.OffsetsDatabase && addOffset(rows, name, rest, p.Value):
		case t.database != layout.OffsetsDatabase && name != "" && len(p.Value) > 0 && json.Valid(p.Value[1:]):
			rows[name] = json.RawMessage(bytes.Clone(p.Value[1:]))
		default:
			return nil, badPair(layout.SettingsDatabase, p)
		}
	}
	if t.database == layout.TopicsDatabase {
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
		if rows[name] != nil || !names.OfGroup([]byte(name)) {
			continue
		}
		if queues, _ := d.topicQueues(path.Join(derive.QueueDir, name), name, finding.Ignore); len(queues) > 0 {
			n := queues[len(queues)-1].QueueID + 1
			rows[name] = map[string]any{"topicName": name, "readQueueNums": n, "writeQueueNums": n, "perm": config.PermRead | config.PermWrite}
		}
	}
}
