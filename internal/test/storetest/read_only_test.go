package storetest

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestAReadOnlyOpeningOfACrashedStoreAnswersAsRecoveryDoes(t *testing.T) {
	for _, line := range []string{"3.1", "5.3"} {
		disk := crashfs.New(memfs.New())
		s := cuttable{open(t, "", cuttableOptions(disk, line)), t}
		s.work("a", 10)
		s.content()
		require.NoError(t, s.Checkpoint(t.Context()))
		s.work("b", 10)
		want := s.content()
		require.NoError(t, s.Sync())
		require.NoError(t, s.Abandon())
		for seed := range uint64(longtest.Size(4, 100)) {
			o := cuttableOptions(disk.Image(seed), line)
			o.ReadOnly = true
			require.Equal(t, want, cuttable{open(t, "", o), t}.content(), "%s, image %d", line, seed)
		}
	}
}

// The queues are read after the log's files are listed, so they may have units past its end.
func TestAReadOnlyOpeningDoesNotTakeNewMessagesForLost(t *testing.T) {
	o := small()
	o.FS, o.QueueSegmentSize, o.NoIndex = memfs.New(), 100_000, true
	s := open(t, "", o)
	putFive(t, s)
	rounds := 0
	o.ReadOnly, o.FS = true, faultfs.On(o.FS, faultfs.Open, func(c faultfs.Call) error {
		if strings.HasPrefix(c.Name, "consumequeue/") && rounds < 10 {
			rounds++
			for range 40 { // two segments
				putFive(t, s)
			}
		}
		return c.Do()
	})
	reader := open(t, "", o)
	info, _ := reader.Queue("T", 0)
	require.Less(t, info.Max, int64(200*rounds))
	require.Len(t, bodies(t, reader, "T", 0), int(info.Max))
	require.Empty(t, reader.Report().Lost)
}

// An interrupted cut leaves such a batch, and RocketMQ may then open and close the store.
func TestInspectAndOpeningAgreeOnAScatteredBatch(t *testing.T) {
	h := newHandLog(t, "5.3", 2)
	batch := h.layBatch("ABAB.")
	h.write(batch[0], batch[2])
	files := fstest.MapFS{}
	for name, content := range h.files() {
		if name != layout.Abort {
			files[name] = &fstest.MapFile{Data: []byte(content)}
		}
	}
	d, err := read.Open(files)
	require.NoError(t, err)
	var last read.LogRecord
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		last = r
	}
	batches := d.BatchFinder()
	defer batches.Close()
	found, err := batches.Of(&last)
	require.NoError(t, err)
	require.Equal(t, read.BatchUnfinished, found.State)
	h.requireCut(batch[0])
}
