package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/torn"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/take"
)

// exits runs a verb, requires its status, and returns standard output.
func exits(t *testing.T, want int, args ...string) string {
	t.Helper()
	status, out, errOut := call(t, args...)
	require.Equal(t, want, status, "%v: %s%s", args, out, errOut)
	return out
}

func recordRows(t *testing.T, args ...string) (rows []records.Row) {
	t.Helper()
	for line := range strings.Lines(exits(t, 0, append(args, "--json")...)) {
		var row records.Row
		require.NoError(t, json.Unmarshal([]byte(line), &row))
		rows = append(rows, row)
	}
	return rows
}

func offsetText(n int64) string { return strconv.FormatInt(n, 10) }

func requireNoFinding(t *testing.T, dir string) {
	t.Helper()
	require.Contains(t, exits(t, 0, "check", dir), "0 errors, 0 warnings, 0 infos")
}

// editRecord changes a record in place, with a valid CRC.
func editRecord(t *testing.T, s *torn.Store, at int64, edit func(*commitlog.Record)) {
	d, err := read.Open(os.DirFS(s.Dir))
	require.NoError(t, err)
	r, _, err := d.RecordAt(at, func(finding.Finding) {})
	require.NoError(t, err)
	edit(&r.Record)
	r.BodyCRC = message.CRC(r.Body)
	s.Patch(at, r.AppendTo(nil))
}

func TestEveryViewOfARecordNamesItsBatch(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	s := torn.New(t, "4.9")
	s.With(func(store *rocketstore.Store) { putFollowed(t, store, "Plain", "", 1) })
	rows := recordRows(t, "cat", s.Tear(15).Dir)
	counts := map[string]int{}
	for _, row := range rows {
		counts[fmt.Sprint(row.Batch.State, "/", row.Batch.Records)]++
		at := offsetText(row.PhysicalOffset)
		require.Equal(t, row, recordRows(t, "get", s.Dir, "--offset", at)[0])
		require.Equal(t, row, recordRows(t, "cat", s.Dir, "--from", at, "--limit", "1")[0])
	}
	require.Equal(t, map[string]int{"/0": 7, "whole/4": 5, "whole/21": 22, "unfinished/21": 16}, counts)
	require.Equal(t, rows[len(rows)-3:], recordRows(t, "tail", s.Dir, "-n", "3"))
	require.Equal(t, []records.Row{rows[31], rows[8], rows[12]}, recordRows(t, "get", s.Dir, "--topic", "Out", "--key", "b19", "--key", "a1", "--key", "b0"))
	last := rows[31]
	for _, args := range [][]string{
		{"cat", s.Dir, "--key", "b19"},
		{"tail", s.Dir, "--key", "b19"},
		{"why", s.Dir, last.MsgID},
		{"trace", s.Dir, last.MsgID},
		{"explain", s.Dir, last.File, offsetText(last.PhysicalOffset % s.Options.SegmentSize)},
		{"carve", filepath.Join(s.Dir, rows[11].File), "--topic", "Out"},
	} {
		require.Contains(t, mustWork(t, args...), fmt.Sprint("batch at ", rows[11].PhysicalOffset), args)
	}
	require.Contains(t, exits(t, 1, "why", s.Dir, rows[len(rows)-1].MsgID), "unfinished batch")
}

func TestHeadsAndTrailersAreShownDecodedAndEscaped(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "5.3")
	s.With(func(store *rocketstore.Store) { s.Commit(store, "\x1b[2J\xff", 0) })
	text := exits(t, 0, "cat", s.Dir, "--topic", names.BatchTopic)
	require.Contains(t, text, "head: 4 records")
	require.Contains(t, text, `note: group G reads In/0 from 2, id "b"`)
	require.Contains(t, text, `\x1b[2J\xff`)
	trailer := recordRows(t, "tail", s.Dir, "-n", "1")[0].Trailer
	require.Equal(t, []listing.TrailerOffset{{Topic: "In", Group: "G", QueueID: 0, Offset: 3, Before: 2}}, trailer.Offsets)
	require.Equal(t, [][]byte{[]byte("\x1b[2J\xff")}, trailer.IDsBase64)
}

func TestWholeBatchesCheckCleanAlsoWithoutTheirHeads(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	requireNoFinding(t, s.Dir)
	exits(t, 0, "expire", s.Dir, "--max-bytes", "17000", "--force")
	first := recordRows(t, "cat", s.Dir)[0]
	require.Equal(t, torn.Out, first.Topic)
	require.Zero(t, first.Batch)
	require.NotContains(t, exits(t, 0, "check", s.Dir), "batch")
}

func TestExpireCountsRememberedIDs(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	s := torn.New(t, "4.9")
	require.Contains(t, exits(t, 0, "expire", s.Dir, "--max-bytes", "1"), "stay for 1 remembered ids")
	require.Contains(t, exits(t, 0, "expire", s.Dir, "--max-bytes", "1", "--json"), `"ids":1`)
	require.Contains(t, exits(t, 0, "expire", s.Dir, "--max-bytes", "1", "--force"), "deleted 1 remembered ids")
}

func TestCheckKnowsAnUnfinishedBatch(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 1, 19} {
		s := torn.New(t, "4.9").Tear(n)
		text := exits(t, 0, "check", s.Dir)
		require.Contains(t, text, "unfinished batch (1): rocketstore cuts the batch")
		require.Contains(t, text, "0 errors, 0 warnings, 1 info")
		require.NoError(t, os.Remove(filepath.Join(s.Dir, "abort")))
		require.Contains(t, exits(t, 1, "check", s.Dir), fmt.Sprintf("(%d of 21 records)", n))
		require.Contains(t, exits(t, 0, "recover", s.Dir), "batch")
		requireNoFinding(t, s.Dir)
		s.Require(23, 2)
	}
}

func TestCheckWarnsOfABrokenBatch(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9").Tear(15)
	editRecord(t, s, s.Batches[2][14].PhysicalOffset, func(r *commitlog.Record) { r.StoreTimestamp++ })
	s.Require(38, 2)
	require.Regexp(t, `(?s)broken batch at \d+ \(14 of 21 records\).*0 errors, 1 warning`, exits(t, 1, "check", s.Dir))
	require.Equal(t, 38, strings.Count(exits(t, 0, "export", s.Dir, "--topic", "Out"), "\n"))
}

func TestSkippedDamageBreaksABatchAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	s.Patch(s.Batches[1][5].PhysicalOffset+200, []byte("x"))
	require.Equal(t, 22, strings.Count(exits(t, 1, "export", s.Dir, "--topic", "Out"), "\n"))
	mustWork(t, "repair", s.Dir, "skip")
	mustWork(t, "recover", s.Dir, "--on-damage", "skip")
	s.Require(22, 2)
	require.Contains(t, exits(t, 1, "check", s.Dir), "broken batch")
}

func TestACrashDoesNotMakeADamagedDurableBatchUnfinished(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	store, err := rocketstore.Open(s.Dir, &s.Options)
	require.NoError(t, err)
	require.NoError(t, store.Abandon())
	s.Patch(s.Batches[1][17].PhysicalOffset+200, []byte("x"))
	require.Contains(t, exits(t, 1, "check", s.Dir), "broken batch")
	require.Equal(t, 22, strings.Count(exits(t, 1, "export", s.Dir, "--topic", "Out"), "\n"))
	require.Contains(t, output(t, cli.StatusFindings, "recover", s.Dir), "refused")
	mustWork(t, "recover", s.Dir, "--on-damage", "skip")
	s.Require(22, 2)
}

func TestCheckWarnsOfAnInvalidTrailer(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	editRecord(t, s, recordRows(t, "tail", s.Dir, "-n", "1")[0].PhysicalOffset, func(r *commitlog.Record) { r.Body[0] = 9 })
	require.Contains(t, exits(t, 1, "check", s.Dir), "not the note of a batch: version 9")
	require.Contains(t, recordRows(t, "tail", s.Dir, "-n", "1")[0].Trailer.Invalid, "version 9")
}

func TestToolsSeeWholeBatchesBesideAWriter(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	s := torn.New(t, "4.9")
	s.With(func(store *rocketstore.Store) {
		done := make(chan struct{})
		defer func() { <-done }()
		go func() {
			defer close(done)
			for i := range 40 {
				s.Commit(store, fmt.Sprint("live", i), 20)
			}
		}()
		for range 10 {
			require.NotContains(t, mustWork(t, "check", s.Dir), "broken batch")
			_, lines, errOut := call(t, "export", s.Dir, "--topic", "Out")
			require.Equal(t, 3, strings.Count(lines, "\n")%20, errOut)
		}
	})
}

func TestNoVerbMakesAnUnfinishedBatchReadable(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"rebuild", "convert", "snapshot"} {
		t.Run(verb, func(t *testing.T) {
			s, to := torn.New(t, "4.9").Tear(15), filepath.Join(golden.TempDir(t), "new")
			mustWork(t, verb, s.Dir, "--to", to)
			require.Equal(t, exits(t, 0, "queues", s.Dir), exits(t, 0, "queues", to))
			if verb == "rebuild" {
				exits(t, 0, "swap", s.Dir, "--from", to)
			} else {
				s.Dir = to
			}
			s.Require(23, 2)
			requireNoFinding(t, s.Dir)
		})
	}
}

func TestExportHoldsOnlyTheMessagesOfFinishedBatches(t *testing.T) {
	t.Parallel()
	s, work := torn.New(t, "4.9").Tear(15), golden.TempDir(t)
	lines := exits(t, 0, "export", s.Dir)
	require.Equal(t, 29, strings.Count(lines, "\n"))
	var head []byte // earlier releases export heads too
	editRecord(t, s, recordRows(t, "tail", s.Dir)[0].Batch.Start, func(r *commitlog.Record) { head = r.AppendTo(nil) })
	for name, input := range map[string]string{"lines": lines, "raw": exits(t, 0, "export", s.Dir, "--format", "raw") + string(head)} {
		s.Dir = filepath.Join(work, name)
		require.NoError(t, os.WriteFile(s.Dir+".in", []byte(input), 0o600))
		require.Contains(t, exits(t, 0, "import", s.Dir, s.Dir+".in", "--segment-size", "8192", "--json"), `"records":29`)
		require.Equal(t, 29, strings.Count(exits(t, 0, "queues", s.Dir, "--json"), "\n"))
		require.NoError(t, os.RemoveAll(s.Dir))
	}
}

func TestACursorStaysBeforeAnUnfinishedBatch(t *testing.T) {
	t.Parallel()
	for _, verb := range [][]string{{"cat"}, {"export"}, {"tail", "-n", "100"}} {
		s := torn.New(t, "4.9").Tear(15)
		args := append(verb, s.Dir, "--json", "--topic", "Out", "--cursor", filepath.Join(golden.TempDir(t), "cursor"))
		require.Equal(t, 23, strings.Count(exits(t, 0, args...), "\n"), verb)
		s.With(func(store *rocketstore.Store) { s.Commit(store, "d", 2) })
		require.Equal(t, 2, strings.Count(exits(t, 0, args...), "\n"), verb)
	}
}

func TestOffsetsThatOnlyANoteHoldsCount(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9").Kill()
	for _, to := range []string{filepath.Join(golden.TempDir(t), "undispatched"), filepath.Join(golden.TempDir(t), "dispatched")} {
		require.Contains(t, exits(t, 0, "why", s.Dir, "In", "0", "2"), "3: it is past the message")
		stat := exits(t, 0, "stat", s.Dir, "--json")
		require.Contains(t, stat, `"lag":3`)
		require.NotContains(t, stat, names.BatchGroup)
		exits(t, 0, "convert", s.Dir, "--to", to)
		var saved config.ConsumerOffsets
		_, err := config.Load(mappedfile.IOFS(os.DirFS(to)), &saved)
		require.NoError(t, err)
		offset, _ := saved.At(torn.In, torn.Group, 0)
		require.EqualValues(t, 3, offset)
		exits(t, 0, "rebuild", s.Dir, "--to", to+".queues", "queues")
		exits(t, 0, "swap", s.Dir, "--from", to+".queues")
	}
	s.Require(43, 3)
}

func TestAnUnfinishedBatchIsNoLag(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	s.With(func(store *rocketstore.Store) { store.SetConsumerOffset(torn.Out, "Reader", 0, 12) })
	require.Contains(t, exits(t, 0, "stat", s.Tear(15).Dir, "--json", "--topic", "Out"), `"lag":0`)
}

func TestACutRemovesAWholeBatchWithItsOffsets(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string]func(*testing.T, *torn.Store, int64){
		"at an offset": func(t *testing.T, s *torn.Store, at int64) {
			mustWork(t, "repair", s.Dir, "cut", offsetText(at))
			exits(t, 0, "repair", s.Dir, "--undo")
			s.Require(23, 2)
			mustWork(t, "repair", s.Dir, "cut", offsetText(at))
		},
		"at damage": func(t *testing.T, s *torn.Store, at int64) {
			s.Patch(at+200, []byte("x"))
			mustWork(t, "repair", s.Dir, "cut")
		},
		"of a copy": func(t *testing.T, s *torn.Store, at int64) {
			require.NoError(t, take.CutCopyBack(t.Context(), cli.New(t.Output(), t.Output()), s.Dir, filepath.Join(golden.TempDir(t), "tail"), at))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := torn.New(t, "4.9")
			cut(t, s, s.Batches[1][15].PhysicalOffset)
			require.Len(t, recordRows(t, "cat", s.Dir), 11)
			s.Require(3, 1)
			requireNoFinding(t, s.Dir)
			s.Kill().Require(23, 3)
		})
	}
}

func TestFollowCopiesBatchesWithOffsetsAndIDs(t *testing.T) {
	t.Parallel()
	s := torn.New(t, "4.9")
	b := startFollowed(t, golden.TempDir(t))
	s.Dir, s.Options, s.Batches = golden.TempDir(t), rocketstore.Options{}, nil
	putFollowed(t, b.Store(), torn.In, "", 6)
	s.Commit(b.Store(), "a", 30)
	exits(t, 0, "follow", b.Addr(), s.Dir, "--until-caught-up")
	s.Require(30, 1)
	s.Commit(b.Store(), "b", 30)
	b.Store().SetConsumerOffset(torn.In, torn.Group, 0, 0) // a reset outlasts the trailers before it
	exits(t, 0, "follow", b.Addr(), s.Dir, "--until-caught-up")
	s.Require(60, 0)
	s.With(func(store *rocketstore.Store) {
		again := store.NewBatch()
		again.IfNew("b")
		_, err := again.Commit(t.Context())
		require.ErrorIs(t, err, rocketstore.ErrDuplicate)
	})
}
