package backup_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

func TestAKeyFileInUTF16NeedsItsMark(t *testing.T) {
	key := strings.Repeat("a2", 32)
	want, err := pack.ParseKeys([]byte(key))
	require.NoError(t, err)
	wide := strings.Join(strings.Split(key+"\r\n", ""), "\x00")
	for _, file := range []string{"\xff\xfe" + wide + "\x00", "\xfe\xff\x00" + wide} {
		got, err := backup.ParseKeys([]byte(file))
		require.NoError(t, err)
		require.Equal(t, want.ID(), (*pack.Keys)(got).ID())
	}
	_, err = backup.ParseKeys([]byte(wide + "\x00"))
	require.ErrorContains(t, err, "without a byte order mark")
}
