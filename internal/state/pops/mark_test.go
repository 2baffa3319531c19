package pops

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarksKeepTheirLayout(t *testing.T) {
	body := AppendMarks(nil, Key{"T", "G"}, []Mark{{MarkHeld, QueueKey{FromRetry, 2}, 4, 5, 6, 7}})
	require.Equal(t, "T@G\n\x06\x02\x04\x08\x0a\x0c\x0e", string(body))
}

func FuzzDecodeMarks(f *testing.F) {
	f.Add([]byte("T@G\n\x06\x02\x04\x08\x0a\x0c\x0e"))
	f.Fuzz(func(t *testing.T, body []byte) {
		if k, marks, err := DecodeMarks(body); err == nil {
			_, again, err := DecodeMarks(AppendMarks(nil, k, marks))
			require.NoError(t, err)
			require.Equal(t, marks, again)
		}
	})
}
