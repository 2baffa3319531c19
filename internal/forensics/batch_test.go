package forensics_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestMatchingOneOfSeveralTopicsAllocatesNothing(t *testing.T) {
	d, err := read.Open(os.DirFS(golden.Unpack(t, "rocketmq-5.3.3/batchcq")))
	require.NoError(t, err)
	f := &finder.Filter{OneOf: [][]finder.Filter{{{Topic: "A"}, {Topic: "B"}}}}
	topic, matched := []byte("B"), false
	require.Zero(t, testing.AllocsPerRun(10, func() {
		matched = finder.Match(d, f, &read.LogRecord{Topic: topic})
	}))
	require.True(t, matched)
}

func TestABatchThatCannotBeUnpackedStandsForItsMessages(t *testing.T) {
	d, err := read.Open(os.DirFS(golden.Unpack(t, "rocketmq-5.3.3/batchcq")))
	require.NoError(t, err)
	r, _, err := d.RecordAt(0, func(finding.Finding) {})
	require.NoError(t, err)
	require.Len(t, finder.Messages(d, &finder.Filter{}, &r), 2)
	r.Body = r.Body[1:]
	require.Equal(t, []read.LogRecord{r}, finder.Messages(d, &finder.Filter{FromQueueOffset: 1}, &r))
	require.Empty(t, finder.Messages(d, &finder.Filter{FromQueueOffset: 2}, &r))
}
