package convert_test

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
)

// change is a write to a database. An empty value deletes the key.
type change struct{ family, key, value string }

// writeKilledDatabase replaces a database by one that has only a write-ahead log, of at most one block.
func writeKilledDatabase(t *testing.T, store, dir string, changes []change) {
	t.Helper()
	le := binary.LittleEndian
	text := func(b []byte, s string) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	record := func(data []byte) string {
		data = append([]byte{1}, data...)
		sum := bits.RotateLeft32(crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), 17) + 0xa282ead8
		return string(le.AppendUint16(le.AppendUint32(nil, sum), uint16(len(data)-1))) + string(data)
	}
	manifest, ids := record([]byte{2, 0}), map[string]byte{"default": 0}
	batch := le.AppendUint32(le.AppendUint64(nil, 1), uint32(len(changes)))
	for _, c := range changes {
		if _, known := ids[c.family]; !known {
			ids[c.family] = byte(len(ids))
			manifest += record(text([]byte{200, 1, ids[c.family], 201, 1}, c.family)) //nolint:perfsprint // a few families
		}
		if c.value == "" {
			batch = text(append(batch, 4, ids[c.family]), c.key)
		} else {
			batch = text(text(append(batch, 5, ids[c.family]), c.key), c.value)
		}
	}
	require.NoError(t, os.RemoveAll(filepath.Join(store, dir)))
	write(t, store, dir+"/CURRENT", "MANIFEST-000001\n")
	write(t, store, dir+"/MANIFEST-000001", manifest)
	write(t, store, dir+"/000002.log", record(batch))
}

func requireOffset(t *testing.T, dir, topic, group string, want int64) {
	t.Helper()
	var offsets config.ConsumerOffsets
	load(t, dir, &offsets)
	got, _ := offsets.At(topic, group, 0)
	require.Equal(t, want, got)
}

func TestAKilledBrokerWithDatabasesInTheNewPlaces(t *testing.T) {
	source := golden.UnpackNewest(t, "queues-separate")
	write(t, source, layout.Abort, "")
	require.NoError(t, os.Remove(filepath.Join(source, layout.Queues)))
	writeKilledDatabase(t, source, layout.QueueDatabase, nil)       // no unit was flushed
	writeKilledDatabase(t, source, layout.SingleDatabase, []change{ // topics and groups are not imported yet
		{"consumerOffset", "Orders@billing", `{"offsetTable":{"0":5}}`}, {"consumerOffsetVersion", "kvDataVersionKey", `{"counter":9}`},
	})
	_, err := rocketstore.Open(source, nil)
	require.Regexp(t, "consumequeue_rocksdb.*storectl convert", err)

	dir, report := run(t, source, convert.Options{})
	require.Empty(t, report.Lost)
	require.Equal(t, 12, report.Queues)
	requireOffset(t, dir, "Orders", "billing", 5)
	var topics config.Topics
	load(t, dir, &topics)
	require.Equal(t, 19, topics.Table.Len())
}

func TestDamagedQueuesInTheirOwnFolderAreNamed(t *testing.T) {
	source := golden.UnpackNewest(t, "queues-separate")
	write(t, source, layout.QueueDatabase+"/CURRENT", "nonsense")
	_, report := run(t, source, convert.Options{})
	require.Regexp(t, "rebuilt from the log alone.*consumequeue_rocksdb/CURRENT", fmt.Sprint(report.Lost))
	require.Equal(t, 12, report.Queues)
}
