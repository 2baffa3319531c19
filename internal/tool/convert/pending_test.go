package convert_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o750))
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
}

func TestTheProofCatchesPlantedLosses(t *testing.T) {
	for name, tt := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"settings": {map[string]string{
			layout.Topics: `{"topicConfigTable":{}}`, layout.Groups: `{"subscriptionGroupTable":{}}`,
			config.ConsumerOffsetsFile: `{"offsetTable":{"Orders@billing":{0:5,1:1},"RMQ_SYS_TRANS_HALF_TOPIC@CID_RMQ_SYS_TRANS":{0:8}}}`,
			layout.OrderInfo:           `{"table":{"Orders@billing":{1:{"cm":0,"i":50,"o":[1],"oc":{1:2},"popTime":1000}}}}`,
		}, []string{
			"the settings of topic Orders", "the settings of group billing",
			"group billing, topic Orders: unread messages that the result lacks: 1, the first at offset 4 of Orders/0",
			"group billing, topic Orders: unread messages that only the result has: 3, the first at offset 1 of Orders/1",
			"group billing, topic Orders: open jobs (tries: 3) that only the result has: 1",
			"group workers, topic Jobs: saved offsets that the result lacks: 1",
			"group shop, topic Pay: open transactions that the result lacks: 2",
		}},
		"queues": {map[string]string{
			"consumequeue/Orders/1/" + mappedfile.SegmentName(0):                   string(make([]byte, 6000)),
			"consumequeue/" + names.TimerTopic + "/0/" + mappedfile.SegmentName(0): string(make([]byte, 6000)),
		}, []string{
			"group billing, topic Orders: unread messages that the result lacks: 2",
			"group workers, topic Jobs: open jobs (tries: 1) that the result lacks: 3, the first at offset 1 of Jobs/0",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			lost := lostAfter(t, "pop-kv", func(dir string) {
				for file, text := range tt.files {
					write(t, dir, file, text)
				}
			})
			for _, want := range tt.want {
				require.Contains(t, lost, want)
			}
		})
	}
}

func lostAfter(t *testing.T, store string, fault func(dir string)) string {
	t.Helper()
	report, err := convert.StoreWithFault(t.Context(), open(t, golden.UnpackNewest(t, store)), filepath.Join(golden.TempDir(t), "plain"), fault)
	require.NoError(t, err)
	return strings.Join(report.Lost, "\n")
}

func TestTheProofCatchesAWrongProgressOfTheTimer(t *testing.T) {
	require.Contains(t, lostAfter(t, "default", func(dir string) {
		overwrite(t, filepath.Join(dir, layout.TimerCheckpoint), 0, binary.BigEndian.AppendUint64(nil, 1_800_000_000_000))
	}), "the log shows no delivery of a timer")
}

func TestTheProofCatchesOffsetsInTheWrongFile(t *testing.T) {
	lost := lostAfter(t, "lite-config2", func(dir string) {
		require.NoError(t, os.Rename(filepath.Join(dir, layout.LMQOffsets), filepath.Join(dir, layout.ConsumerOffsets)))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, layout.LMQOffsets+layout.Backup)))
	})
	require.Contains(t, lost, "but it reads config/lmqConsumerOffset.json")
	require.Contains(t, lost, "group %LMQ%reader, topic %LMQ%all: unread messages that the result lacks: 4")
}

func TestUnknownDataMakesAConversionIncomplete(t *testing.T) {
	source := golden.UnpackNewest(t, "default")
	unknown := []string{"future", "config/future.json", "commitlog/future", "consumequeue/future", "index/future", "timerlog/future", "rocksdbstore/future"}
	writeKilledDatabase(t, source, layout.MessageDatabase, []change{{"novel", "key", "value"}})
	writeKilledDatabase(t, source, layout.SettingsDatabase, []change{{"default", "\x01\x00\x05\x02", "value"}})
	for _, name := range unknown {
		write(t, source, name, "state")
	}
	write(t, source, "empty/file", "")
	_, report := run(t, source, convert.Options{})
	lost := "\n" + strings.Join(report.Lost, "\n")
	for _, name := range unknown {
		require.Contains(t, lost, "\n"+name+" is ")
	}
	require.Contains(t, lost, `rocksdbstore: the column family "novel"`)
	require.Contains(t, lost, "config/rdb: the keys from")
	require.Len(t, report.Lost, len(unknown)+2)
}
