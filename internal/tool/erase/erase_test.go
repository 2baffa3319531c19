package erase

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

func TestRealStoresLoseEveryCopyAndNothingElse(t *testing.T) {
	for _, tt := range []struct{ store, topics, keys string }{
		{"rocketmq-3.1.4/clean", `topic startsWith "Topic"`, "tx-8 tx-40 delay-10 zip-0"},
		{"rocketmq-4.9.7/abort-badcrc", `topic startsWith "%DLQ%"`, "retry2"},
		{"rocketmq-5.3.3/clean", `topic startsWith "Golden"`, "retry2 delay0 tx0 bkey0_1 zipLZ40 zipZSTD0"},
		{"rocketmq-5.3.3/crc", "true", "key0"},
		{"pop-5.3.3", `topic == "AmberTasks"`, "task1"},
	} {
		t.Run(tt.store, func(t *testing.T) {
			t.Parallel()
			unpack := golden.UnpackMode
			if strings.Contains(tt.store, "/") {
				unpack = golden.Unpack
			}
			dir, keys := unpack(t, tt.store), strings.Fields(tt.keys)
			fsys, before, findings := openDir(t, dir), logOf(t, os.DirFS(dir)), findingsOf(t, os.DirFS(dir))
			receipt := run(t, fsys, selecting(t, tt.topics+` && ("`+strings.Join(keys, `" in keys || "`)+`" in keys)`))
			require.Equal(t, len(keys), receipt.Messages)
			require.Equal(t, findings, findingsOf(t, os.DirFS(dir)))

			shape, _, err := index.InferDir(fsys, "index")
			require.NoError(t, err)
			x, err := index.Open(fsys, "index", &index.Options{Slots: shape.Slots, Entries: shape.Entries, ReadOnly: true})
			require.NoError(t, err)
			defer x.Close()
			for _, f := range x.Files() {
				stored := golden.ReadFile(t, fsys, "index/"+f.Name)
				d, err := index.ScanFile(f.Name, strings.NewReader(stored), int64(len(stored)), shape.Slots)
				require.NoError(t, err)
				require.Empty(t, slices.Collect(d.Check()))
			}
			var want []int
			after := logOf(t, os.DirFS(dir))
			for i, r := range before {
				if key, _, _ := strings.Cut(string(keysOf(&r)), " "); slices.Contains(keys, key) {
					want = append(want, i)
					require.Equal(t, strings.Repeat("*", len(r.Body)), string(after[i].Body))
					require.Empty(t, after[i].SysFlag.Compression())
					require.NotContains(t, string(keysOf(&after[i])), key)
					stored, computed, _ := commitlog.PropertyCRC(after[i].AppendTo(nil))
					require.Equal(t, computed, stored)
					for hit, err := range x.Query(string(r.Topic), key, 0, 1<<60) {
						require.NoError(t, err)
						require.NotEqual(t, r.PhysicalOffset, hit.PhysicalOffset)
					}
				}
			}
			require.Equal(t, want, changed(t, before, after))
		})
	}
}

func TestWhichRecordsAreErased(t *testing.T) {
	const held, retried = "REAL_TOPIC=Orders,REAL_QID=0,", "RETRY_TOPIC=Orders,"
	const first = `topic == "Orders" && queueOffset == 0`
	order := func(properties string) record { return msg("Orders", "text", properties) }
	retry := func(properties string) record { return msg("%RETRY%g", "text", retried+properties) }
	waiting := msg(names.TimerTopic, "text", held+"UNIQ_KEY=A")
	for _, tt := range []struct {
		name, where string
		log         []record
		want        []int
	}{
		{"twins without ids", first, []record{order(""), order("")}, []int{0}},
		{"twins with ids", first, []record{order("UNIQ_KEY=A"), order("UNIQ_KEY=B"), retry("UNIQ_KEY=B")}, []int{0}},
		{"twins with one id", first, []record{order("UNIQ_KEY=A"), order("UNIQ_KEY=A")}, []int{0}},
		{"an id that is used again", first, []record{order("UNIQ_KEY=A"), later(msg("Orders", "else", "UNIQ_KEY=A"))}, []int{0}},
		{"a repeated send", first, []record{order("UNIQ_KEY=A"), later(order("UNIQ_KEY=A"))}, []int{0, 1}},
		{"a batch and its retries", first, []record{
			order("n=1,UNIQ_KEY=A,UNIQ_KEY=X"), order("n=2,UNIQ_KEY=B,UNIQ_KEY=X"), order("n=1,UNIQ_KEY=C,UNIQ_KEY=X"),
			retry("UNIQ_KEY=X,n=1"), retry("n=2,UNIQ_KEY=X"), later(retry("UNIQ_KEY=X,n=1")),
		}, []int{0, 3, 5}},
		{"a client's own retry", first, []record{
			order(""), later(flagged(retry("span=7,ORIGIN_MESSAGE_ID=7F00000100002A9F0000000000000000"), message.FlagCompressed)), later(retry("")),
		}, []int{0, 1}},
		{"only a waiting copy", `topic == "Orders" && queue == 0`, []record{waiting}, []int{0}},
		{"only a POP retry", `topic == "Orders"`, []record{msg("%RETRY%my_group_Orders", "text", "")}, []int{0}},
		{"the offset in another queue", first, []record{waiting}, nil},
		{
			"the retry of a message that does not match", `topic == "Orders" && storeTimestamp > 1700000000000`,
			[]record{order("UNIQ_KEY=A"), later(retry("UNIQ_KEY=A"))},
			nil,
		},
		{"an excluded topic", `topic != "Orders"`, []record{waiting, order(held + "UNIQ_KEY=A"), retry("UNIQ_KEY=A")}, nil},
		{"a rollback of 3.1", `text == "text"`, []record{
			flagged(order("KEYS=k"), message.FlagPrepared), flagged(msg("Orders", "", "KEYS=k"), message.FlagRollback),
		}, []int{0, 1}},
		{"bookkeeping", "true", []record{
			msg(names.OpTopic, "1", ""), msg(names.CatalogTopic, "x", ""), msg(names.JobsTopic, "x", ""), msg(names.RevivePrefix+"c", "{}", ""),
			msg(names.TimerTopic, "{}", "REAL_TOPIC="+names.RevivePrefix+"c"), msg(names.TimerTopic, "0", held+"TIMER_DEL_UNIQKEY=A"),
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fsys := storeOf(t, encode(tt.log...))
			before := logOf(t, filesOf(t, fsys))
			run(t, fsys, selecting(t, tt.where))
			require.Equal(t, tt.want, changed(t, before, logOf(t, filesOf(t, fsys))))
			require.Empty(t, run(t, fsys, selecting(t, tt.where)).Records, "a second run")
		})
	}
}

func TestSystemPropertiesStay(t *testing.T) {
	const kept = "TAGS=alice,UNIQ_KEY=A,REAL_TOPIC=Orders,REAL_QID=1,TIMER_OUT_MS=5,PGROUP=p,"
	fsys := storeOf(t, encode(msg(names.TimerTopic, "", kept+"KEYS=alice b,__SHARDINGKEY=alice,%%TTL=alice,alice=1,alice")))
	receipt := run(t, fsys, selecting(t, `"alice" in keys`))
	require.Equal(t, msg("", "", kept+"KEYS=***** *,__SHARDINGKEY=*****,*****=*****,*****=*,*****").Properties, logOf(t, filesOf(t, fsys))[0].Properties)
	require.Len(t, receipt.Leftovers, 1, "the tag")
}

func batchOf(messages ...record) record {
	var b []byte
	for _, m := range messages {
		b = append(binary.BigEndian.AppendUint32(b, uint32(22+len(m.Body)+len(m.Properties))), make([]byte, 12)...)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(m.Body))), m.Body...)
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(m.Properties))), m.Properties...)
	}
	return flagged(msg("Orders", string(b), "UNIQ_KEY=X,INNER_NUM=2"), message.FlagInnerBatch|message.FlagNeedUnwrap)
}

func tracesOf(topic, keys string, records ...trace.Record) record {
	var b []byte
	for _, kind := range []trace.Kind{trace.Pub, trace.SubBefore, trace.SubAfter, trace.EndTransaction} {
		for _, r := range records {
			r.Kind = kind
			b = r.AppendTo(b)
		}
	}
	return msg(topic, string(b), "KEYS="+keys)
}

func TestSharedRecordsKeepTheOtherMessages(t *testing.T) {
	alice, bob := msg("Orders", "a secret", "KEYS=alice all,UNIQ_KEY=A"), msg("Orders", "public", "KEYS=bob all,UNIQ_KEY=B")
	traced := func(topic, key, all string) record {
		return tracesOf(topic, "A "+key+" all B bob",
			trace.Record{Topic: "Orders", MessageID: "A", Keys: key + " " + all}, trace.Record{Topic: "Orders", MessageID: "B", Keys: "bob all"})
	}
	for i, tt := range []struct {
		where        string
		shared, want record
		more         []record
	}{
		{`"alice" in keys`, batchOf(bob, alice), batchOf(bob, msg("", "********", "KEYS=***** ***,UNIQ_KEY=A")), nil},
		{`text == "a secret"`, traced("OwnTraces", "alice", "all"), traced("", "*****", "***"), []record{alice, bob}},
		{`topic == "Orders" && "alice" in keys`, traced(names.TraceTopic, "alice", "all"), traced("", "*****", "***"), nil},
		{`topic != "Orders" && "alice" in keys`, traced(names.TraceTopic, "alice", "all"), traced("", "alice", "all"), nil},
	} {
		for _, flags := range []message.SysFlag{0, message.FlagCompressed} {
			fsys := storeOf(t, encode(append([]record{flagged(tt.shared, flags)}, tt.more...)...))
			require.Empty(t, run(t, fsys, selecting(t, tt.where)).Unreachable)
			got := logOf(t, filesOf(t, fsys))[0]
			require.NoError(t, got.CheckBody())
			require.Equal(t, string(tt.want.Body), string(read.SentBody(&got)), "case %d, flags %d", i, flags)
			require.Equal(t, tt.want.Properties, got.Properties)
		}
	}
}

func TestTraceLinesGoIfAsterisksDoNotFit(t *testing.T) {
	other := trace.Record{Topic: "Orders", MessageID: "B", Keys: "one of all"}
	r := tracesOf(names.TraceTopic, "A B", trace.Record{Topic: "Orders", MessageID: "A", Keys: other.Keys}, other)
	var packed bytes.Buffer
	w, _ := zlib.NewWriterLevel(&packed, zlib.BestCompression)
	_, _ = w.Write(r.Body)
	require.NoError(t, w.Close())
	r.Body, r.SysFlag = packed.Bytes(), message.FlagCompressed
	fsys := storeOf(t, encode(r, msg("Orders", "alice", "UNIQ_KEY=A,KEYS="+other.Keys)))
	run(t, fsys, selecting(t, `text == "alice"`))
	require.Equal(t, tracesOf("", "", other).Body, read.SentBody(&logOf(t, filesOf(t, fsys))[0]))
}

func TestDamagedAndStaleBytes(t *testing.T) {
	order := func(name string) record {
		return msg("Orders", fmt.Sprintf(`{"customer":%q,"note":%q}`, name, strings.Repeat(name[4:], 60)), "KEYS="+name)
	}
	for name, harm := range map[string]func(b []byte){
		"body":         func(b []byte) { b[88]++ },
		"magic":        func(b []byte) { b[5]++ },
		"size":         func(b []byte) { b[0] = 9 },
		"long body":    func(b []byte) { b[85] = 9 },
		"short body":   func(b []byte) { b[87] = 2 },
		"no end":       func(b []byte) { clear(b[120:]) },
		"no header":    func(b []byte) { clear(b[:90]) },
		"blank":        func(b []byte) { commitlog.AppendBlank(b[:0], 4096) },
		"another spot": func(b []byte) { b[30]++ },
	} {
		t.Run(name, func(t *testing.T) {
			size := len(encode(order("alice")))
			log := encode(order("carol"), order("alice"), order("david"), order("frank"), order("grace"))
			harm(log[size:][:size])
			harm(log[3*size:][:size])
			fsys := storeOf(t, log)
			write(t, fsys, "lost+found/"+firstSegment+".7", 0, log[7:])
			findings := findingsOf(t, filesOf(t, fsys))
			run(t, fsys, selecting(t, `body.customer == "alice"`))
			require.Empty(t, grep(t, fsys, "alice"))
			require.Equal(t, findings, findingsOf(t, filesOf(t, fsys)))
			got := filesOf(t, fsys)[firstSegment].Data
			require.Equal(t, log[:size], got[:size])
			require.Equal(t, log[2*size:], got[2*size:len(log)])
		})
	}
}

func TestTheRestOfAnOverwrittenCopyIsFoundWithoutATerm(t *testing.T) {
	log := encode(msg("Orders", "a note about alice", "KEYS=order-1"))
	fsys := storeOf(t, slices.Concat(log, log[95:]))
	run(t, fsys, selecting(t, "offset == 0"))
	require.Empty(t, grep(t, fsys, "alice"))
}

func TestAScrapThatOnlyResemblesAChosenMessageStays(t *testing.T) {
	const usual = `"currency":"EUR","status":"paid","version":1`
	for name, records := range map[string][]record{
		"same end":       {msg("Orders", "alice"+usual, ""), msg("Orders", "cyril"+usual, "")},
		"same beginning": {msg("Orders", usual+"alice", ""), msg("Orders", usual+"cyril", "")},
		"a part":         {msg("Orders", "paid", ""), msg("Orders", "cyril has paid", "")},
		"common key":     {msg("Orders", "alice", "KEYS=europe"), msg("Orders", "cyril", "KEYS=europe"), msg("Orders", "david", "KEYS=europe")},
		"common body":    {msg("Orders", usual, "KEYS=alice"), msg("Orders", usual, "KEYS=cyril"), msg("Orders", usual, "KEYS=david")},
	} {
		t.Run(name, func(t *testing.T) {
			rest := encode(records[1])[8:]
			fsys := storeOf(t, encode(slices.Delete(records, 1, 2)...))
			write(t, fsys, "lost+found/"+firstSegment+".7", 0, rest)
			require.Equal(t, []string{firstSegment}, run(t, fsys, selecting(t, "offset == 0")).Files)
		})
	}
}

func TestTextThatGrepCannotSeeIsNamedWhereItStays(t *testing.T) {
	for name, other := range map[string]record{
		"compressed":               flagged(msg("Orders", strings.Repeat("谢伟 ", 200), ""), message.FlagCompressed),
		"GBK that passes as UTF-8": msg("Orders", "{\"customer\":\"\xd0\xbb\xce\xb0\"}", ""),
	} {
		fsys := storeOf(t, encode(other, later(msg("Orders", `{"customer":"谢伟"}`, ""))))
		receipt := run(t, fsys, selecting(t, `body.customer == "谢伟"`))
		require.Empty(t, grep(t, fsys, "谢伟"), name)
		require.Equal(t, []Leftover{{firstSegment, 0, 1, 1, "a body"}}, receipt.Leftovers, name)
	}
}

func TestForeignFilesAreNamedAndKept(t *testing.T) {
	log := encode(msg("Orders", "alice", ""))
	fsys := storeOf(t, log)
	write(t, fsys, "backup/"+firstSegment, 0, log)
	write(t, fsys, "old.tar.gz", 0, []byte("\x1f\x8b\x08"))
	write(t, fsys, "dump.jsonl", 0, []byte(`{"topic":"Orders","record":"AAAAi9qjIKc5"}`))
	write(t, fsys, "lost+found/export.txt", 0, []byte("alice bob"))
	receipt := run(t, fsys, selecting(t, `text == "alice"`))
	require.Equal(t, []string{firstSegment}, receipt.Files)
	require.Len(t, receipt.Unreachable, 3)
	require.Equal(t, []Leftover{{"lost+found/export.txt", 0, 1, 1, "the file's content"}}, receipt.Leftovers)
}

func TestCompactionLogsAndTieredStorage(t *testing.T) {
	for name, kind := range map[string]string{"compaction-5.3.3": "compaction", "tiered-5.3.3": "tiered"} {
		fsys := unpackUnread(t, name)
		require.Empty(t, run(t, fsys, selecting(t, "offset == 0")).Records, "positions there are no physical offsets")
		receipt := run(t, fsys, selecting(t, "true"))
		require.True(t, slices.ContainsFunc(receipt.Records, func(c Copy) bool { return c.Kind == kind }))
		for name, f := range filesOf(t, fsys) {
			require.Equal(t, bytes.Count(f.Data, []byte("KEYS\x01")), bytes.Count(f.Data, []byte("KEYS\x01*")), name)
		}
	}
}

func TestCompactionNeitherRevivesNorReplacesOtherMessages(t *testing.T) {
	log := encode(msg("T", "old", "KEYS=a"), msg("T", "bad", "KEYS=a"), msg("T", "star", "KEYS=**"), msg("T", "bad", "KEYS=bb"), msg("T", "bad", "KEYS=ccc"))
	fsys := storeOf(t, log)
	write(t, fsys, "compaction/compactionLog/T/0/00000000000000000000", 0, log)
	write(t, fsys, "config/topics.json", 0, []byte(`{"topicConfigTable":{"T":{"topicName":"T","attributes":{"cleanup.policy":"COMPACTION"}}}}`))
	require.NotEmpty(t, run(t, fsys, selecting(t, `text == "bad"`)).Unreachable)
	want := encode(msg("T", "old", "KEYS=a"), msg("T", "***", "KEYS=a"), msg("T", "star", "KEYS=**"), msg("T", "***", "KEYS=bb"), msg("T", "***", "KEYS=***"))
	require.Len(t, grep(t, fsys, string(want)), 2)
}

func TestAnErasedCopyOfADeletionDoesNotKeepItsKeys(t *testing.T) {
	fsys := storeOf(t, encode(msg("T", "", "KEYS=alice smith")))
	write(t, fsys, "compaction/compactionLog/T/0/00000000000000000000", 0, encode(msg("T", "", "KEYS=***** *****")))
	write(t, fsys, "config/topics.json", 0, []byte(`{"topicConfigTable":{"T":{"topicName":"T","attributes":{"cleanup.policy":"COMPACTION"}}}}`))
	run(t, fsys, Options{Match: func(r *record) bool { return bytes.Contains(r.Properties, []byte("alice")) }})
	require.Empty(t, grep(t, fsys, "alice"))
}

func TestTermsLeaveOutWhatIsNegated(t *testing.T) {
	require.Equal(t, []string{"alice", "a\tb!c"}, Terms(`a == "alice" && b != "carol" && c in ['a\tb!c', "x"] && !(d == "david")`))
}

// FuzzLog puts any bytes between two messages, which must stay as they are.
func FuzzLog(f *testing.F) {
	alice := msg("Orders", "alice", "KEYS=alice,UNIQ_KEY=A")
	f.Add(encode(alice, batchOf(alice), tracesOf(names.TraceTopic, "alice", trace.Record{MessageID: "A", Keys: "alice"})))
	f.Add(encode(flagged(alice, message.FlagCompressed), alice)[:230])
	f.Add(encode(alice)[:110])
	f.Fuzz(func(t *testing.T, b []byte) {
		other := msg("Other", "stays", "")
		head := encode(other)
		other.PhysicalOffset, other.BodyCRC = int64(len(head)+len(b)), message.CRC(other.Body)
		tail := other.AppendTo(nil)
		fsys := storeOf(t, slices.Concat(head, b, tail))
		run(t, fsys, Options{Match: func(r *record) bool { return string(r.Body) != "stays" }, Terms: []string{"alice"}})
		got := filesOf(t, fsys)[firstSegment].Data
		require.Equal(t, head, got[:len(head)])
		require.Equal(t, tail, got[other.PhysicalOffset:][:len(tail)])
		Terms(string(b))
	})
}

func FuzzJournal(f *testing.F) {
	f.Add([]byte(`{"version":1,"pieces":{"1":true},"messages":[{"keys":[1]},null]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if j, err := decodeJournal(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))); err == nil {
			require.NotContains(t, j.Messages, (*identity)(nil))
		}
	})
}

func BenchmarkPrepare(b *testing.B) {
	log := encode(slices.Repeat([]record{msg("Orders", `{"customer":"bob","x":"`+strings.Repeat("x", 1000)+`"}`, "KEYS=k,UNIQ_KEY=A")}, 10000)...)
	fsys, o := storeOf(b, log), selecting(b, `body.customer == "alice"`)
	b.SetBytes(int64(len(log)))
	b.ReportAllocs()
	for b.Loop() {
		_, err := Prepare(b.Context(), fsys, o)
		require.NoError(b, err)
	}
}
