package inspect_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestMatchingOneOfSeveralTopicsAllocatesNothing(t *testing.T) {
	d, err := inspect.Open(os.DirFS(golden.Unpack(t, "rocketmq-5.3.3/batchcq")))
	require.NoError(t, err)
	f := &inspect.Filter{OneOf: [][]inspect.Filter{{{Topic: "A"}, {Topic: "B"}}}}
	topic, matched := []byte("B"), false
	require.Zero(t, testing.AllocsPerRun(10, func() {
		matched = d.Match(f, &inspect.LogRecord{Topic: topic})
	}))
	require.True(t, matched)
}

func TestABatchThatCannotBeUnpackedStandsForItsMessages(t *testing.T) {
	d, err := inspect.Open(os.DirFS(golden.Unpack(t, "rocketmq-5.3.3/batchcq")))
	require.NoError(t, err)
	r, _, err := d.RecordAt(0, func(inspect.Finding) {})
	require.NoError(t, err)
	require.Len(t, d.Messages(&inspect.Filter{}, &r), 2)
	r.Body = r.Body[1:]
	require.Equal(t, []inspect.LogRecord{r}, d.Messages(&inspect.Filter{FromQueueOffset: 1}, &r))
	require.Empty(t, d.Messages(&inspect.Filter{FromQueueOffset: 2}, &r))
}
