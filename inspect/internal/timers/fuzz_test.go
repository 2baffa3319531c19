package timers

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzPopKey(f *testing.F) {
	f.Add([]byte("12345678group@topic@\x00\x00\x00@@12345678"))
	f.Fuzz(func(t *testing.T, key []byte) {
		if m, due, ok := decodePopKey(key); ok {
			b := append(binary.BigEndian.AppendUint64(nil, uint64(due)), m.Group+"@"+m.Topic+"@"...)
			b = append(binary.BigEndian.AppendUint32(b, uint32(m.QueueID)), '@')
			require.Equal(t, key, binary.BigEndian.AppendUint64(b, uint64(m.QueueOffset)))
		}
	})
}
