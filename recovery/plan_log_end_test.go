package recovery

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// tableRow is a row of the table in the comment of plan_log_end.go.
type tableRow struct {
	name     string
	question endQuestion
	words    []string // the observations; none for "otherwise"
}

func readEndTable(source string) (rows []tableRow) {
	question, columns := endQuestion(-1), regexp.MustCompile(`  +`)
	for line := range strings.Lines(source) {
		text, inTable := strings.CutPrefix(strings.TrimSpace(line), "//\t")
		switch {
		case inTable && strings.HasSuffix(text, "?"):
			question++
		case inTable && question >= 0:
			cells := columns.Split(text, -1)
			rows = append(rows, tableRow{cells[0], question, strings.Fields(strings.TrimPrefix(cells[1], "otherwise"))})
		}
	}
	return rows
}

// The table in the comment is the specification. Each of its rows gets every combination of observations that it must decide.
func TestDecideFollowsTheTableOfTheLogsEnd(t *testing.T) {
	source, err := os.ReadFile("plan_log_end.go")
	require.NoError(t, err)
	rows := readEndTable(string(source))
	require.Len(t, rows, int(refusedMissing)+1)
	returned := regexp.MustCompile(`(?m)^\t+(?:case .*|default):\s+return (\w+)`).FindAllStringSubmatch(string(source), -1)
	require.Len(t, returned, len(rows))

	var o observations
	facts := map[string]*bool{
		"unclean": &o.unclean, "unsynced": &o.unsynced, "restarted": &o.restarted,
		"cutAndKeep": &o.cutAndKeep, "acceptsLoss": &o.acceptsLoss, "startAnew": &o.startAnew,
		"invalid": &o.invalid, "recordsFollow": &o.recordsFollow, "unwrittenSector": &o.unwrittenSector, "withinBatch": &o.withinBatch,
		"empty": &o.empty, "hadRecords": &o.hadRecords, "writerWentOn": &o.writerWentOn, "unitsPastFiles": &o.unitsPastFiles,
		"lastHasUnit": &o.lastHasUnit, "cannotBeTorn": &o.cannotBeTorn, "wasLonger": &o.wasLonger, "sizeUnsure": &o.sizeUnsure,
	}
	// A combination has one bit for each observation.
	var fields []*bool
	bits := map[string]int{}
	for name, field := range facts {
		bits[name] = 1 << len(fields)
		fields = append(fields, field)
	}
	decided := [2][]bool{make([]bool, 1<<len(fields)), make([]bool, 1<<len(fields))} // by an earlier row, for each question

	for i, r := range rows {
		var set, unset int
		for _, word := range r.words {
			name, negated := strings.CutPrefix(word, "!")
			require.Contains(t, bits, name, r.name)
			if negated {
				unset |= bits[name]
			} else {
				set |= bits[name]
			}
		}
		require.Equal(t, r.name, returned[i][1], "the cases have the names and the order of the rows")
		reached := false
		for combination, done := range decided[r.question] {
			if done || combination&set != set || combination&unset != 0 {
				continue
			}
			decided[r.question][combination], reached = true, true
			for k, field := range fields {
				*field = combination>>k&1 == 1
			}
			if got := o.decide(r.question); got != endCase(i) {
				require.Failf(t, "wrong row", "got %s, want %s for %+v", rows[got].name, r.name, o)
			}
		}
		require.True(t, reached, "earlier rows hide %s", r.name)
	}
}

// sixtyRecords returns the parts of a store whose log has 60 records of 200 bytes and no queues. harm changes the log first.
func sixtyRecords(t *testing.T, harm func(log []byte)) *Parts {
	t.Helper()
	const segmentSize = 1 << 14
	var log []byte
	for i := range int64(60) {
		r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), QueueOffset: i, PhysicalOffset: 200 * i, StoreTimestamp: 1}
		r.Body = bytes.Repeat([]byte{'x'}, 200-r.EncodedSize())
		r.BodyCRC = message.CRC(r.Body)
		log = r.AppendTo(log)
	}
	log = append(log, make([]byte, segmentSize-len(log))...)
	harm(log)
	fsys := memfs.New()
	require.NoError(t, fsys.MkdirAll(derive.CommitLogDir, dirPerm))
	require.NoError(t, fsys.WriteFile(derive.CommitLogDir+"/"+mappedfile.SegmentName(0), log))
	p := &Parts{FS: fsys, Unclean: true}
	t.Cleanup(func() { _ = p.Close() })
	var err error
	p.Log, err = commitlog.Open(fsys, &commitlog.Options{SegmentSize: segmentSize, ReadOnly: true})
	require.NoError(t, err)
	p.Queues, err = consumequeue.OpenTable(fsys, QueueDir, &consumequeue.Options{SegmentSize: 2000, ReadOnly: true})
	require.NoError(t, err)
	p.Derive, err = NewDeriver(dialect.V49(), "")
	require.NoError(t, err)
	return p
}

func TestTheExampleOfTheLogsEnd(t *testing.T) {
	planAfter := func(positions derive.Positions) *Decision {
		p := sixtyRecords(t, func(log []byte) { clear(log[4096:8192]) })
		positions.LogEnd, positions.LastRecord = -1, -1
		p.Hint = &positions
		d, err := Plan(t.Context(), p, nil)
		require.NoError(t, err)
		return d
	}
	d := planAfter(derive.Positions{Dispatched: 4000})
	require.Nil(t, d.Refused)
	require.Equal(t, kinds.LostPages, d.Warnings[0].Kind)
	require.Equal(t, []int64{4000, 19, 8200, 12_000}, []int64{d.LogEnd, d.keep.Records, d.keep.First, d.keep.End})
	require.Equal(t, kinds.Damage, planAfter(derive.Positions{Dispatched: 12_000}).Refused.Kind)
	require.Equal(t, kinds.Damage, planAfter(derive.Positions{Dispatched: 4000, SameBoot: true}).Refused.Kind)
}
