package body_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/message"
)

const (
	person = `{"name":"张三"}`
	inGBK  = "{\"name\":\"\xd5\xc5\xc8\xfd\"}"
	order  = "\x08\x81\x80\x80\x80\x80\x80\x80\x10\x12\x03Ann\x1a\x02\x08\x01\x1a\x02\x08\x02"
)

func pack(t testing.TB, text string, kinds ...string) string {
	t.Helper()
	for _, kind := range kinds {
		var b bytes.Buffer
		z, err := zstd.NewWriter(&b, zstd.WithWindowSize(1<<16))
		require.NoError(t, err)
		w := map[string]io.WriteCloser{"gzip": gzip.NewWriter(&b), "zlib": zlib.NewWriter(&b), "lz4": lz4.NewWriter(&b), "zstd": z}[kind]
		_, err = io.WriteString(w, text)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		text = b.String()
	}
	return text
}

func record(b string) *commitlog.Record { return &commitlog.Record{Body: []byte(b)} }

func TestBodiesAreDecodedAsWritten(t *testing.T) {
	for _, tt := range []struct{ charset, stored, kind, want string }{
		{"", "", body.Text, ""},
		{"", "\ufeff" + person, body.JSON, person},
		{"", "\xff\xfe[\x00]\x00", body.JSON, "[]"},
		{"", "\xfe\xff\x00[\x00]", body.JSON, "[]"},
		{"gbk", inGBK, body.JSON, person},
		{"", "x^2 is not zlib", body.Text, "x^2 is not zlib"},
		{"", "\x00\xfc", body.Binary, `\x00\xfc`},
		{"euc-kr", "\xc7\xd1\xb1\xdb", body.Text, "한글"},
		{"gbk", "\xff\xfe[\x00]\x00", body.JSON, "[]"},
		{"", order, body.Wire, `{"1":9007199254740993,"2":"Ann","3":[{"1":1},{"1":2}]}`},
		{"", "\x09\x00\x00\x00\x00\x00\x00\xf8\x3f\x12\x01\xff", body.Wire, `{"1":1.5,"2":"/w=="}`},
		{"latin1", "M\xfcller", body.Text, "Müller"},
		{"latin1", "Müller", body.Text, "Müller"},
		{"GBK", person, body.JSON, person},
		{"cp936", "\xc2\xb3", body.Text, "鲁"},               // also valid UTF-8
		{"shift_jis", "[\"\x95\x5c\"]", body.JSON, `["表"]`}, // the second byte is a backslash
		{"utf-16le", "`O}Y", body.Text, "你好"},
	} {
		d, err := body.NewDecoder(body.Options{Charset: tt.charset})
		require.NoError(t, err)
		got, err := d.Decode(record(tt.stored))
		require.NoError(t, err, tt.want)
		require.Equal(t, tt.kind+" "+tt.want, got.Kind+" "+string(got.Text))
	}
}

func TestNoCharacterSetIsGuessed(t *testing.T) {
	for _, stored := range []string{inGBK, "\xc7\xd1\xb1\xdb", "M\xfcller"} {
		got, err := new(body.Decoder).Decode(record(stored))
		require.ErrorIs(t, err, body.ErrNotUTF8)
		require.Equal(t, body.Decoded{Kind: body.Binary, Text: body.Escape([]byte(stored)), Plain: []byte(stored)}, got)
	}
}

func TestAReaderUnpacksLayersAndSurvivesTornOnes(t *testing.T) {
	reader := new(body.Decoder).NewReader()
	for _, kind := range []string{"gzip", "zstd", "lz4", "zlib"} {
		torn, _ := reader.Decode(record(pack(t, person, kind)[:14]))
		require.False(t, torn.JSON)
		got, err := reader.Decode(&commitlog.Record{SysFlag: message.FlagCompressed, Body: []byte(pack(t, person, kind, "zlib"))})
		require.NoError(t, err, kind)
		require.JSONEq(t, person, string(got.Text))
	}
}

func TestBombsAreRefused(t *testing.T) {
	reader, zeros := new(body.Decoder).NewReader(), string(make([]byte, 1<<20))
	for stored, want := range map[string]string{
		strings.Repeat(pack(t, zeros, "gzip"), 1000):         "more than 16 MiB",
		strings.Repeat(pack(t, zeros, "zstd"), 1000):         "more than 16 MiB",
		pack(t, "x", "gzip", "gzip", "gzip", "gzip", "gzip"): "more than 4 times",
		strings.Repeat("[", 1<<20):                           "more than 200 levels",
	} {
		_, err := reader.Decode(record(stored))
		require.ErrorContains(t, err, want)
	}
}

func descriptorSet(t testing.TB) string {
	t.Helper()
	var set descriptorpb.FileDescriptorSet
	require.NoError(t, prototext.Unmarshal([]byte(`file {name: "shop.proto" package: "shop" syntax: "proto3"
		message_type {name: "Refund"}
		message_type {name: "Order" field {name: "order_id" number: 1 type: TYPE_INT64} field {name: "name" number: 2 type: TYPE_STRING}
			field {name: "parts" number: 3 type: TYPE_MESSAGE type_name: ".shop.Order" label: LABEL_REPEATED}}}`), &set))
	b, err := proto.Marshal(&set)
	require.NoError(t, err)
	name := filepath.Join(t.TempDir(), "shop.pb")
	require.NoError(t, os.WriteFile(name, b, 0o600))
	return name
}

func TestADescriptorSetNamesTheFields(t *testing.T) {
	d, err := body.NewDecoder(body.Options{Proto: descriptorSet(t), ProtoType: "Order"})
	require.NoError(t, err)
	for stored, want := range map[string]string{
		order[:18]: `{"order_id":"9007199254740993","name":"Ann","parts":[{"order_id":"1","name":"","parts":[]}]}`, person: person, "hi": "hi",
	} {
		got, err := d.Decode(record(stored))
		require.NoError(t, err)
		require.Equal(t, want, string(got.Text))
	}
	var deep []byte
	for range 300 {
		deep = protowire.AppendBytes([]byte{0x1a}, deep)
	}
	for _, stored := range []string{order[:5], "\x48\x01", string(deep), strings.Repeat("\x1a\x00", 1<<19)} {
		_, err := d.Decode(record(stored))
		require.ErrorContains(t, err, "cannot be read as shop.Order")
	}
}

func TestWrongOptionsSayWhatToDo(t *testing.T) {
	for want, o := range map[string]body.Options{
		"such as gbk": {Charset: "klingon"}, "needs --proto": {ProtoType: "Order"},
		"shop.Order, shop.Refund": {Proto: descriptorSet(t)}, "protoc --include_imports": {Proto: "decoder.go"},
	} {
		_, err := body.NewDecoder(o)
		require.ErrorContains(t, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{person, inGBK, order, "\xff\xfe[\x00]\x00", pack(f, order, "gzip"), pack(f, order, "zstd")} {
		f.Add(seed)
	}
	told, err := body.NewDecoder(body.Options{Charset: "big5", Proto: descriptorSet(f), ProtoType: "shop.Order"})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, stored string) {
		for _, d := range []*body.Decoder{nil, told} {
			got, _ := d.Decode(record(stored))
			require.True(t, utf8.Valid(got.Text))
			require.True(t, !got.JSON || json.Valid(got.Text))
		}
	})
}

func BenchmarkDecode(b *testing.B) {
	for name, stored := range map[string]string{"json": person, "protobuf": order, "gzip": pack(b, person, "gzip"), "zstd": pack(b, person, "zstd")} {
		b.Run("body="+name, func(b *testing.B) {
			reader, r := new(body.Decoder).NewReader(), record(stored)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := reader.Decode(r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
