package commitlog_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// sealedSamples returns records of both versions and all hosts, with each way in which a body or the properties can end.
func sealedSamples(t testing.TB) (all []commitlog.Record) {
	for _, properties := range []string{"", "A\x01b", "A\x01b\x02", "\x02", "zeros\x01\x00\x00\x00", "AMOUNT\x01EUR 100\x02KEYS\x01order-17\x02"} {
		for _, r := range []commitlog.Record{
			sample(t, commitlog.MagicV1, ip4, ip4, "T", "hello"),
			sample(t, commitlog.MagicV1, ip6, ip4, "Orders", ""),
			sample(t, commitlog.MagicV2, ip4, ip6, strings.Repeat("t", 130), "hello"),
		} {
			r.Properties, r.Seal = []byte(properties), commitlog.Sealed
			r.Size = int32(r.EncodedSize())
			all = append(all, r)
		}
	}
	return all
}

// isTrusted reports whether a scan accepts the record that b begins with.
func isTrusted(b []byte, physicalOffset int64) bool {
	return commitlog.NewBytesScanner("", physicalOffset, b).Next()
}

func decoded(t testing.TB, b []byte) commitlog.Record {
	t.Helper()
	r, err := commitlog.Decode(b)
	require.NoError(t, err)
	return r
}

func TestASealedRecordComesBackWithoutItsSeal(t *testing.T) {
	for _, r := range sealedSamples(t) {
		b := r.AppendTo(nil)
		require.Equal(t, r, decoded(t, b))
		stored := message.Properties(b[r.PropertiesAt():])
		require.Equal(t, message.Properties(r.Properties).Map(), stored.Map(), "RocketMQ's parser sees no further property")
	}
}

// This is the text of formats.md, without the tricks of the codec.
func TestTheSealIsAsDocumented(t *testing.T) {
	digits := func(n uint64) (text string) {
		for range 6 {
			text, n = text+string(rune('0'+n%64)), n/64
		}
		return text
	}
	for properties, lead := range map[string]string{"": "~", "A\x01b\x02": "~", "A\x01b": "\x02!"} {
		r := sample(t, commitlog.MagicV1, ip4, ip4, "T", "hello")
		r.Properties, r.Seal = []byte(properties), commitlog.Sealed
		b := r.AppendTo(nil)
		covered := string(b[8:88]) + string(b[88+len("hello"):r.EncodedSize()-len(lead)-13-len(properties)]) + strings.TrimSuffix(properties, "\x02")
		sum := uint64(crc32.Checksum([]byte(covered), crc32.MakeTable(crc32.Castagnoli))) + uint64(len(lead)-1)<<32
		place := uint64(r.PhysicalOffset+1) * 0x9E3779B97F4A7C15 >> 28
		require.True(t, bytes.HasSuffix(b, []byte(properties+lead+digits(place)+digits(sum)+"\x02")), "%q", b)
	}
}

func TestAnyChangedByteOfASealedRecordIsNoticed(t *testing.T) {
	for _, r := range sealedSamples(t) {
		b := append(r.AppendTo(nil), make([]byte, 300)...)
		require.True(t, isTrusted(b, r.PhysicalOffset))
		for at := range r.Size {
			for change := 1; change < 256; change++ {
				b[at] ^= byte(change)
				if isTrusted(b, r.PhysicalOffset) {
					t.Fatalf("byte %d of %q, changed by %#x", at, b[:r.Size], change)
				}
				b[at] ^= byte(change)
			}
		}
	}
}

// ReadMany checks all seals at once.
func TestAReadOfManyRecordsEndsBeforeAnyChangedByte(t *testing.T) {
	fsys := memfs.New()
	log, err := commitlog.Open(fsys, &commitlog.Options{SegmentSize: 1 << 14})
	require.NoError(t, err)
	defer log.Close()
	var places []commitlog.Place
	for _, r := range sealedSamples(t) {
		at, err := log.Append(t.Context(), r.AppendTo(nil), nil, false)
		require.NoError(t, err)
		places = append(places, commitlog.Place{Offset: at.PhysicalOffset, Size: r.Size})
	}
	read := func() int {
		records, views := log.ReadMany(places, commitlog.TrustNothing, nil, nil)
		for _, v := range slices.Backward(views) {
			v.Release()
		}
		return len(records)
	}
	require.Equal(t, len(places), read())
	f, err := fsys.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	defer f.Close()
	for i, p := range places {
		for at := p.Offset; at < p.Offset+int64(p.Size); at++ {
			var b [1]byte
			_, err := f.ReadAt(b[:], at)
			require.NoError(t, err)
			for _, change := range []byte{1, 2, 4, 8, 16, 32, 64, 128, 255, 0} {
				_, err := f.WriteAt([]byte{b[0] ^ change}, at)
				require.NoError(t, err)
				if change != 0 && read() != i {
					t.Fatalf("byte %d of record %d, changed by %#x", at-p.Offset, i, change)
				}
			}
		}
	}
}

func TestWiderDamageToASealIsNoticed(t *testing.T) {
	for _, r := range sealedSamples(t) {
		seal := int(r.Size) - commitlog.SealSize
		for at := seal; at < int(r.Size); at++ {
			b := r.AppendTo(nil)
			clear(b[at:])
			require.False(t, isTrusted(b, r.PhysicalOffset), "zeros from byte %d of the seal on", at-seal)
			b = r.AppendTo(nil)
			b[at-1], b[at] = ^b[at-1], ^b[at]
			require.False(t, isTrusted(b, r.PhysicalOffset), "two bytes up to byte %d of the seal", at-seal)
		}
	}
}

func TestNoRecordOfRocketMQPassesForADamagedOne(t *testing.T) {
	r := sample(t, commitlog.MagicV1, ip4, ip4, "T", "hello")
	r.Seal = commitlog.Sealed
	b := r.AppendTo(nil)
	seal := string(b[len(b)-commitlog.SealSize:])
	r.Seal = commitlog.Unsealed
	for _, properties := range []string{
		"quoted\x01" + seal, seal[:7] + "\x01value\x02", "A\x01b\x02B\x01" + strings.Repeat("\x00", 12), "A\x01b\x02no property...", "~\x01twelve bytes",
	} {
		r.Properties = []byte(properties)
		got := decoded(t, r.AppendTo(nil))
		require.Equal(t, commitlog.Unsealed, got.Seal, "%q", properties)
		require.Equal(t, properties, string(got.Properties))
	}
}

// RocketMQ's compaction and tiered storage change only the physical offset. Old clients pass the seal on with the properties.
func TestASealAtAnotherPlaceProvesNothingAndIsHidden(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, r := range sealedSamples(t) {
		b := r.AppendTo(nil)
		for i := range int64(5000) {
			binary.BigEndian.PutUint64(b[28:], uint64(r.PhysicalOffset+(1+i)<<random.IntN(24)))
			got, _ := commitlog.Decode(b)
			if got.Seal != commitlog.SealCopied || !bytes.Equal(got.Properties, r.Properties) {
				t.Fatalf("%+v", got)
			}
		}
	}
}

func TestAChangeRenewsASealButHidesNoDamage(t *testing.T) {
	for _, r := range sealedSamples(t) {
		b := r.AppendTo(nil)
		commitlog.Move(b, 4096)
		require.Equal(t, commitlog.Sealed, decoded(t, b).Seal)
		for _, at := range []int{16, len(b) - 14, len(b) - 10, len(b) - 1} {
			b := r.AppendTo(nil)
			b[at] ^= 4
			damaged := decoded(t, b)
			require.ErrorIs(t, damaged.Check(), commitlog.ErrCRC)
			require.Equal(t, b, damaged.AppendTo(nil))
			damaged.PhysicalOffset = 4096
			require.Equal(t, commitlog.SealBroken, decoded(t, damaged.AppendTo(nil)).Seal)
			commitlog.Move(b, 4096)
			require.Equal(t, commitlog.SealBroken, decoded(t, b).Seal)
		}
	}
}

func TestBothWaysToAppendSealWhatHasRoom(t *testing.T) {
	filled := func(n int) string { return "A\x01" + strings.Repeat("b", n-2) }
	for _, c := range []struct {
		properties string
		want       commitlog.Seal
	}{
		{"", commitlog.Sealed},
		{filled(math.MaxInt16 - 15), commitlog.Sealed},
		{filled(math.MaxInt16-15) + "\x02", commitlog.Sealed},
		{filled(math.MaxInt16 - 14), commitlog.Unsealed},
		{filled(math.MaxInt16), commitlog.Unsealed},
	} {
		log, err := commitlog.Open(memfs.New(), &commitlog.Options{SegmentSize: 1 << 17})
		require.NoError(t, err)
		m, at := &message.Message{Topic: "T", Properties: message.Properties(c.properties)}, host(t, ip4)
		var put commitlog.Result
		require.NoError(t, log.Put(t.Context(), m, dialect.V49(), &at, nil, false, &put))
		run, err := commitlog.AppendMessageAt(nil, m, dialect.V49(), &at)
		require.NoError(t, err)
		run, err = commitlog.Protect(run, 0)
		require.NoError(t, err)
		appended, err := log.Append(t.Context(), run, nil, false)
		require.NoError(t, err)
		for _, offset := range []int64{put.PhysicalOffset, appended.PhysicalOffset} {
			r, v, err := log.ReadCopy(offset)
			require.NoError(t, err)
			require.Equal(t, c.want, r.Seal)
			require.Equal(t, c.properties, string(r.Properties))
			v.Release()
		}
		require.NoError(t, log.Close())
	}
}

func TestAnItemOfTheProducerCannotMakeAnUnsealedRecordDamaged(t *testing.T) {
	r := sample(t, commitlog.MagicV1, ip4, ip4, "T", "")
	r.PhysicalOffset, r.Seal = 0, commitlog.Sealed
	b := r.AppendTo(nil)
	seal := string(b[len(b)-commitlog.SealSize:])
	for _, item := range []string{seal, "x" + seal[1:7] + "???????"} {
		log, err := commitlog.Open(memfs.New(), &commitlog.Options{SegmentSize: 4096, NoSeal: true})
		require.NoError(t, err)
		m, at := &message.Message{Topic: "T", Properties: message.Properties("A\x01b\x02" + item)}, host(t, ip4)
		require.NoError(t, log.Put(t.Context(), m, dialect.V49(), &at, nil, false, new(commitlog.Result)))
		got, v, err := log.ReadCopy(0)
		require.NoError(t, err)
		require.Equal(t, "A\x01b\x02", string(got.Properties))
		v.Release()
		require.NoError(t, log.Close())
	}
}

func TestStaleDigitsAreNoDamageButAChangedBitOfACopyIs(t *testing.T) {
	for _, trace := range []string{"1ST_POP_TIME\x011\x02", "MIN_OFFSET\x010\x02", "REAL_TOPIC\x01T\x02"} {
		b := withPropertyCRC(t, trace)
		binary.BigEndian.PutUint32(b[72:], 0) // it was never retried
		b = commitlog.AppendPropertyCRC(b[:len(b)-commitlog.PropertyCRCSize])
		for bit := range 8 * len(b) {
			b[bit/8] ^= 1 << (bit % 8)
			r, err := commitlog.Decode(b)
			if _, _, has := commitlog.PropertyCRC(b); has && err == nil && r.Check() == nil {
				require.ErrorIs(t, commitlog.VerifyPropertyCRC(b), commitlog.ErrCRC, "bit %d", bit)
			}
			b[bit/8] ^= 1 << (bit % 8)
		}
		copy(b[len(b)-11:], "4922267510")
		require.NoError(t, commitlog.VerifyPropertyCRC(b))
	}
	original := withPropertyCRC(t, "")
	binary.BigEndian.PutUint32(original[72:], 0)
	require.ErrorIs(t, commitlog.VerifyPropertyCRC(original), commitlog.ErrCRC, "nothing shows that it is a copy")
}

func TestRealCopiesWithoutAConsumerAreNoDamage(t *testing.T) {
	b, err := os.ReadFile("../testdata/stores/stale-crc/3.1.4.records")
	require.NoError(t, err)
	for range 2 {
		size := decoded(t, b).Size
		stored, computed, _ := commitlog.PropertyCRC(b[:size])
		require.NotEqual(t, computed, stored)
		require.NoError(t, commitlog.VerifyPropertyCRC(b[:size]))
		b = b[size:]
	}
}

func FuzzSeal(f *testing.F) {
	for _, r := range sealedSamples(f) {
		f.Add(r.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := commitlog.Decode(b)
		if err != nil {
			return
		}
		b = bytes.Clone(b[:r.Size])
		again := r.AppendTo(nil)
		require.Len(t, again, len(b))
		if r.Seal != commitlog.SealCopied {
			require.Equal(t, b, again)
		}
		commitlog.Move(b, 7)
		if r.Seal != commitlog.Unsealed {
			require.Equal(t, r.Seal == commitlog.SealBroken, decoded(t, b).Seal == commitlog.SealBroken)
		}
	})
}
