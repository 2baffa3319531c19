package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// tinyStore is an open store with three records in each segment.
type tinyStore struct {
	*rocketstore.Store
	t   *testing.T
	dir string
	at  []int64 // physical offsets of the records
}

const tinySegment = 4096

func openTiny(t *testing.T) *tinyStore {
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: tinySegment, QueueSegmentSize: 400, IndexSlots: 10, IndexEntries: 40, CheckpointEvery: time.Hour,
	})
	require.NoError(t, err)
	return &tinyStore{Store: s, t: t, dir: dir}
}

func (s *tinyStore) add(topic string, n int, p message.Properties) *tinyStore {
	for range n {
		r, err := s.Put(s.t.Context(), &message.Message{Topic: topic, Body: make([]byte, 1000), Properties: p})
		require.NoError(s.t, err)
		s.at = append(s.at, r.PhysicalOffset)
	}
	return s
}

func (s *tinyStore) stop() *planted.Harm {
	require.NoError(s.t, s.Close(s.t.Context()))
	return planted.New(s.t, s.dir)
}

// kill leaves the store as a kill does, with a checkpoint that covers the log up to a physical offset.
func (s *tinyStore) kill(durable int64) *planted.Harm {
	h := s.stop()
	h.Write("abort", "")
	h.Write("checkpoint", string(make([]byte, 4096)))
	fsys := ostest.OpenDir(s.t, s.dir, nil)
	marker, err := ownfile.LoadMarker(fsys)
	require.NoError(s.t, err)
	marker.Clean = &ownfile.CleanStop{LogEnd: -1, LastRecord: -1, Dispatched: durable}
	require.NoError(s.t, ownfile.SaveMarker(fsys, marker))
	return h
}

// poke overwrites bytes of the log.
func (s *tinyStore) poke(at int64, b ...byte) {
	name := filepath.Join(s.dir, "commitlog", mappedfile.SegmentName(at-at%tinySegment))
	content, err := os.ReadFile(name)
	require.NoError(s.t, err)
	copy(content[at%tinySegment:], b)
	require.NoError(s.t, os.WriteFile(name, content, 0o600))
}

func TestReadersReportALogThatLostItsEnd(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const last = "commitlog/00000000000000004096"
	zeros := make([]byte, tinySegment)
	for name, tt := range map[string]struct {
		harm func(s *tinyStore)
		want int
	}{
		"deleted":                 {func(s *tinyStore) { s.stop().Remove(last) }, 1},
		"zeroed":                  {func(s *tinyStore) { s.stop(); s.poke(s.at[3], zeros...) }, 1},
		"last record zeroed":      {func(s *tinyStore) { s.stop(); s.poke(s.at[4], zeros...) }, 1},
		"only the queues know":    {func(s *tinyStore) { s.stop().Remove("config"); s.poke(s.at[3], zeros...) }, 1},
		"only the marker knows":   {func(s *tinyStore) { s.stop().Remove("consumequeue"); s.poke(s.at[3], zeros...) }, 1},
		"covered by a checkpoint": {func(s *tinyStore) { s.kill(s.at[4]).Remove(last) }, 1},
		"never durable":           {func(s *tinyStore) { s.kill(s.at[3]).Remove(last) }, 0},
		"cut by choice":           {func(s *tinyStore) { s.stop(); s.poke(s.at[4]+500, 1); output(s.t, 1, "repair", s.dir, "cut") }, 0},
		"accepted":                {func(s *tinyStore) { s.stop().Remove(last); output(s.t, 1, "recover", s.dir, "--on-damage", "skip") }, 0},
		"running":                 {func(s *tinyStore) { require.NoError(s.t, s.Checkpoint(s.t.Context())) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTiny(t).add("A", 5, "")
			defer s.stop()
			tt.harm(s)
			for _, line := range []string{"cat DIR", "export DIR --from 1", "rebuild DIR --to NEW"} {
				status, _, errOut := call(t, onStore(t, line, s.dir)...)
				require.Equal(t, tt.want, status, "%s: %s", line, errOut)
				if tt.want != 0 {
					require.Contains(t, errOut, "messages missing: the log ends at")
				}
			}
			output(t, 0, "cat", s.dir, "--to", "4096")
		})
	}
}

func TestAReadOnlyOpeningWarnsOfALostEnd(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("A", 5, "")
	s.stop().Remove("commitlog/00000000000000004096")
	status, _, errOut := call(t, "expire", s.dir, "--dry-run")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "2 messages are missing")
}

func TestADamagedLastRecordIsLostEvenIfItWasNotDurable(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("A", 3, "")
	s.kill(s.at[2] + s.at[1])
	s.poke(s.at[2]+500, 1)
	require.Regexp(t, "lost +A/0: queue offset 2, the next one is 3", output(t, cli.StatusFindings, "recover", s.dir))

	s = openTiny(t).add("A", 3, "")
	s.kill(s.at[2])
	s.poke(s.at[2]+500, 1)
	require.Regexp(t, "lost +A/0: queue offset 2,", output(t, cli.StatusFindings, "recover", s.dir))
}

func TestADryRunOfExpireAdmitsIncompleteCounts(t *testing.T) {
	t.Parallel()
	for _, stop := range []func(*tinyStore) *planted.Harm{(*tinyStore).stop, func(s *tinyStore) *planted.Harm { return s.kill(0) }} {
		s := openTiny(t).add("D", 1, "DELAY\x0118").add("A", 4, "")
		args := []string{"expire", s.dir, "--max-bytes", "1", "--force", "--dry-run"}
		h := stop(s)
		output(t, 0, args...)
		h.Remove("consumequeue/SCHEDULE_TOPIC_XXXX")
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusFindings, status)
		require.Regexp(t, `incomplete.*"storectl recover `, errOut)
		output(t, 0, "recover", s.dir)
		require.Contains(t, output(t, 0, args...), "would delete 1 waiting")
	}
}

func TestSwapListsAMessageWhoseQueueOffsetAnotherRecordTakes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		record, claims byte
		want           string
	}{{1, 3, "queue offset 3, the next one is 4"}, {4, 0, "queue offset 4, the next one is 5"}} {
		s, made := openTiny(t).add("A", 5, ""), filepath.Join(golden.TempDir(t), "new")
		r, err := s.Message(t.Context(), "A", 0, int64(tt.record))
		require.NoError(t, err)
		s.stop()
		r.QueueOffset = int64(tt.claims)
		s.poke(r.PhysicalOffset, r.AppendTo(nil)...) // with a new seal, so that nothing shows the change
		output(t, cli.StatusFindings, "rebuild", s.dir, "--to", made)
		require.Regexp(t, "lost +A/0: "+tt.want, output(t, 0, "swap", s.dir, "--from", made))
	}
}

// New messages take the offsets that no group has read, so a cut cannot tell where the next one will be.
func TestACutNamesNoNextMessage(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("A", 5, "")
	s.stop()
	s.poke(s.at[4]+500, 1)
	require.Regexp(t, `(?m)^would lose +A/0: queue offset 4$`, output(t, cli.StatusFindings, "repair", s.dir, "cut", "--dry-run"))
	require.Regexp(t, `(?m)^lost +A/0: queue offset 4$`, output(t, cli.StatusFindings, "repair", s.dir, "cut"))
}

func TestCheckAcceptsAGroupAtTheSavedEnd(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("B", 2, "").add("A", 3, "")
	h := s.stop()
	h.Write("config/consumerOffset.json", `{"offsetTable":{"A@G":{0:3}}}`)
	s.poke(s.at[1]+500, 1)
	output(t, cli.StatusFindings, "repair", s.dir, "cut")
	output(t, 0, "recover", s.dir)
	output(t, 0, "check", s.dir)
	h.Write("config/consumerOffset.json", `{"offsetTable":{"A@G":{0:4}}}`)
	output(t, cli.StatusFindings, "check", s.dir)
}
