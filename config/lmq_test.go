package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

const lmqOffsets = "{\n\t\"lmqOffsetTable\":{\n\t\t\"%LMQ%t@%LMQ%g\":7\n\t},\n\t\"offsetTable\":{\n\t\t\"T@G\":{0:2\n\t\t}\n\t}\n}"

func TestLMQOffsetsStayInTheirFile(t *testing.T) {
	fsys, offsets := memfs.New(), new(config.ConsumerOffsets)
	write(t, fsys, config.LMQOffsetsFile, lmqOffsets)
	require.Nil(t, load(t, fsys, offsets))
	at, _ := offsets.At("%LMQ%t", "%LMQ%g", 0)
	require.EqualValues(t, 7, at)
	offsets.Set("%LMQ%t", "%LMQ%g", 0, 8)
	offsets.Set("T", "G", 0, 3)
	save(t, fsys, config.Freeze(offsets))
	requireText(t, strings.NewReplacer("7", "8", "2", "3").Replace(lmqOffsets), read(t, fsys, config.LMQOffsetsFile))
	require.Empty(t, read(t, fsys, config.ConsumerOffsetsFile))

	require.NoError(t, fsys.Remove(config.LMQOffsetsFile))
	require.Equal(t, config.LMQOffsetsFile, load(t, fsys, offsets).File)
	requireText(t, lmqOffsets, string(config.Encode(offsets)))
}

func TestLoadChoosesTheOffsetsFile(t *testing.T) {
	const (
		plain, lmq          = config.ConsumerOffsetsFile, config.LMQOffsetsFile
		plainOffsets, empty = `{"offsetTable":{"T@G":{0:1}}}`, `{"offsetTable":{}}`
	)
	for _, tt := range []struct {
		name, plain, lmq, prefer, file, ignored string
		offset                                  int64
	}{
		{"new store", "", "", "", plain, "", 0},
		{"new store with enableLmq", "", "", lmq, lmq, "", 0},
		{"enableLmq switched on", plainOffsets, "", lmq, lmq, "", 1},
		{"enableLmq forgotten", "", lmqOffsets, plain, lmq, "", 2},
		{"both", plainOffsets, lmqOffsets, "", lmq, plain, 2},
		{"both, enableLmq switched off", plainOffsets, lmqOffsets, plain, plain, lmq, 1},
		{"empty LMQ file", plainOffsets, empty, "", plain, lmq, 1},
		{"empty LMQ file with enableLmq", plainOffsets, empty, lmq, lmq, plain, 0},
		{"empty plain file", empty, lmqOffsets, plain, lmq, plain, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fsys, offsets := memfs.New(), &config.ConsumerOffsets{Prefer: tt.prefer}
			for name, content := range map[string]string{plain: tt.plain, lmq: tt.lmq} {
				if content != "" {
					write(t, fsys, name, content)
				}
			}
			require.Nil(t, load(t, fsys, offsets))
			at, _ := offsets.At("T", "G", 0)
			require.Equal(t, []any{tt.file, tt.ignored, tt.offset}, []any{offsets.File(), offsets.Ignored(), at})
		})
	}
}
