package derive_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Delay levels are numbers with a unit; a level beyond the last counts as the last.
func TestDelayLevels(t *testing.T) {
	levels, err := derive.ParseDelayLevels("1s 5m 2h 1d")
	require.NoError(t, err)
	for level, want := range map[int]int64{-1: 1_000, 0: 1_000, 1: 1_000, 2: 300_000, 3: 7_200_000, 4: 86_400_000, 5: 86_400_000, 99: 86_400_000} {
		require.Equal(t, want, levels.DeliverAt(level, 0), level)
	}
	for _, wrong := range []string{"1", "s", "x5s", "-1s", "5w", "99999999999s"} {
		_, err := derive.ParseDelayLevels(wrong)
		require.ErrorContains(t, err, "want a number and one of s, m, h, d", wrong)
	}
	for d, want := range map[*dialect.Dialect]int{dialect.V31(): 16, dialect.V49(): 18, dialect.V53(): 18} {
		deriver, err := derive.New(d, "")
		require.NoError(t, err)
		require.Len(t, deriver.Levels, want)
	}
}

// Prepared and rollback records have no unit. A delayed record's unit holds its delivery time. Each light queue adds
// a unit.
func TestUnitsOfARecord(t *testing.T) {
	tag := message.TagsCode("TagA")
	for _, tt := range []struct {
		name, properties string
		topic            string
		flags            message.SysFlag
		want             []derive.Placement
	}{
		{name: "plain", want: []derive.Placement{{QueueID: 2, QueueOffset: 7}}},
		{name: "tag", properties: "TAGS\x01TagA\x02", want: []derive.Placement{{QueueID: 2, QueueOffset: 7, Unit: consumequeue.Unit{TagsCode: tag}}}},
		{name: "prepared", flags: message.FlagPrepared},
		{name: "rollback", flags: message.FlagRollback},
		{name: "commit", flags: message.FlagCommit, want: []derive.Placement{{QueueID: 2, QueueOffset: 7}}},
		{name: "inner batch", flags: message.FlagInnerBatch},
		{
			name: "delayed", topic: names.ScheduleTopic, properties: "DELAY\x013\x02TAGS\x01TagA",
			want: []derive.Placement{{QueueID: 2, QueueOffset: 7, Unit: consumequeue.Unit{TagsCode: 1000 + 10_000}}},
		},
		{
			name: "light queues", properties: "INNER_MULTI_DISPATCH\x01%LMQ%a,plain,%LMQ%b,%LMQ%c\x02INNER_MULTI_QUEUE_OFFSET\x014,,x,9\x02",
			want: []derive.Placement{
				{QueueID: 2, QueueOffset: 7},
				{Topic: []byte("%LMQ%a"), QueueOffset: 4},
				{Topic: []byte("%LMQ%c"), QueueOffset: 9},
			},
		},
		{
			name: "one unit in each queue", properties: "INNER_MULTI_DISPATCH\x01%LMQ%ab,T,%LMQ%a,%LMQ%ab\x02INNER_MULTI_QUEUE_OFFSET\x014,8,5,6\x02",
			want: []derive.Placement{
				{QueueID: 2, QueueOffset: 7},
				{Topic: []byte("%LMQ%ab"), QueueOffset: 4},
				{Topic: []byte("%LMQ%a"), QueueOffset: 5},
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			deriver, err := derive.New(dialect.V49(), "")
			require.NoError(t, err)
			r := commitlog.Record{
				Topic: []byte("T"), QueueID: 2, QueueOffset: 7, PhysicalOffset: 50, Size: 91, SysFlag: tt.flags, StoreTimestamp: 1000,
				Properties: []byte(tt.properties),
			}
			if tt.topic != "" {
				r.Topic = []byte(tt.topic)
			}
			var got []derive.Placement
			require.NoError(t, deriver.Units(&r, func(p derive.Placement) error {
				require.EqualValues(t, 50, p.Unit.PhysicalOffset)
				require.EqualValues(t, 91, p.Unit.Size)
				p.Unit.PhysicalOffset, p.Unit.Size = 0, 0
				if string(p.Topic) == string(r.Topic) {
					p.Topic = nil
				}
				got = append(got, p)
				return nil
			}))
			require.Equal(t, tt.want, got)
			require.Equal(t, tt.want, derivedAtOnce(t, deriver, &r))
		})
	}
}

// derivedAtOnce returns the units that Derive and Light yield.
func derivedAtOnce(t *testing.T, deriver *derive.Deriver, r *commitlog.Record) []derive.Placement {
	t.Helper()
	var x derive.Derived
	deriver.Derive(r, &x)
	var got []derive.Placement
	add := func(p derive.Placement) error {
		p.Unit.PhysicalOffset, p.Unit.Size = 0, 0
		got = append(got, p)
		return nil
	}
	if x.Queued {
		require.NoError(t, add(derive.Placement{QueueID: r.QueueID, QueueOffset: r.QueueOffset, Unit: x.Unit}))
	}
	require.NoError(t, x.Light(r, add))
	unique, keys := deriver.Keys(r)
	require.Equal(t, [][]byte{unique, keys}, [][]byte{x.Unique, x.Keys})
	return got
}

// A property counts only with its exact name and a value. Of two with the same name, the last wins.
func TestAttributesAreFoundByTheirWholeName(t *testing.T) {
	deriver, err := derive.New(dialect.V49(), "")
	require.NoError(t, err)
	for properties, want := range map[string][2]string{
		"KEYS\x01k\x02UNIQ_KEY\x01u\x02":               {"u", "k"},
		"KEYS\x01k\x02KEYS\x01l":                       {"", "l"},
		"KEYS\x01k\x02KEYS\x01\x02":                    {"", "k"},
		"KEYS2\x01k\x02UNIQ\x01u\x02KEY\x01x\x02":      {"", ""},
		"KEYS\x02\x01k\x02\x02U\x02K":                  {"", ""},
		"x\x01KEYS\x01k\x02UNIQ_KEY\x01\x01u\x02":      {"\x01u", ""},
		"\x01KEYS\x01k\x02\x02UNIQ_KEY\x01u\x01v\x02k": {"u\x01v", ""},
	} {
		unique, keys := deriver.Keys(&commitlog.Record{Properties: []byte(properties)})
		require.Equal(t, want, [2]string{string(unique), string(keys)}, "%q", properties)
	}
}

// Deriving runs for every message.
func TestDerivingDoesNotAllocate(t *testing.T) {
	deriver, err := derive.New(dialect.V49(), "")
	require.NoError(t, err)
	r := commitlog.Record{Topic: []byte("T"), Properties: []byte("KEYS\x01a b\x02UNIQ_KEY\x01u\x02TAGS\x01TagA\x02")}
	place := func(derive.Placement) error { return nil }
	var x derive.Derived
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		if err := deriver.Units(&r, place); err != nil {
			t.Error(err)
		}
		if u, k := deriver.Keys(&r); len(u) != 1 || len(k) != 3 {
			t.Error("wrong keys")
		}
		deriver.Derive(&r, &x)
		if !x.Queued || len(x.Unique) != 1 || len(x.Keys) != 3 {
			t.Error("wrong keys")
		}
	}))
}

// Each golden directory shows the line that wrote it and the sizes of its files.
func TestIdentifyGoldenStores(t *testing.T) {
	longtest.Only(t)
	for _, name := range golden.Names() {
		exp := golden.Load(t, name)
		fsys := ostest.OpenDir(t, golden.Unpack(t, name), &mappedfile.DirOptions{ReadOnly: true})
		id, err := derive.Identify(fsys)
		require.NoError(t, err)
		require.Equal(t, exp.Line(), id.Line, "%s: %s", name, id.Why)
		c := exp.Config()
		require.Equal(t, c.CommitLogFileSize, id.CommitLog.Bytes, name)
		if len(exp.Queues()) > 0 && len(exp.BatchQueues()) == 0 {
			require.Equal(t, c.QueueFileSize, id.Queue.Bytes, name)
		}
		if len(exp.IndexFiles()) > 0 {
			require.Equal(t, c.IndexSlots, id.IndexSlots, name)
			require.Equal(t, c.IndexEntries, id.IndexEntries, name)
		}
	}
}
