package pops

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarksKeepTheirLayout(t *testing.T) {
	body := AppendMarks(nil, Key{"T", "G"}, []Mark{{MarkHeld, QueueKey{FromRetry, 2}, 4, 5, 6, 7, "not in the body"}})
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

func TestAMarkWithAnErrorBeginsARecord(t *testing.T) {
	marks := make([]Mark, 40)
	marks[0].LastError, marks[3].LastError = "a", "b"
	var sizes []int
	for len(marks) > 0 {
		var record []Mark
		record, marks = CutRecord(marks)
		sizes = append(sizes, len(record))
	}
	require.Equal(t, []int{3, MarksPerRecord, 5}, sizes)
}
