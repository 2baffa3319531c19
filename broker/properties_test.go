package broker_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestHandWrittenSettingsEqualCleanOnes(t *testing.T) {
	var clean, typed broker.Options
	_, err := clean.SetProperties("deleteWhen=04;05\nbrokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH\naclEnable=true\nnamesrvAddr=a:1;b:1")
	require.NoError(t, err)
	_, err = typed.SetProperties("\ufeffaclEnable=TRUE \r\nflushDiskType = sync_flush\t\r\nbrokerRole=SYNC_MASTER \r\n" +
		"deleteWhen=4; 05;\r\nforceRegister=True\r\nnamesrvAddr=a:1, b:1;")
	require.NoError(t, err)
	require.Equal(t, clean, typed)
}

func TestAHostNameIsAdvertisedAndItsAddressIsStored(t *testing.T) {
	o := small("4.9")
	o.AdvertisedIP = "localhost"
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Shutdown(t.Context())) }()
	require.Equal(t, "localhost:10911", b.RegisteredAddr())
	put, err := b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
	require.NoError(t, err)
	require.Equal(t, "7F00000100002A9F", put.MessageID()[:16])
}

func TestEnableLmqSelectsTheOffsetsFile(t *testing.T) {
	for text, want := range map[string]int64{"": 1, "enableLmq=false": 1, "enableLmq=TRUE": 2} {
		o := small("4.9")
		inWorld(t, o, func(_ *testing.T, w *world) { w.peer().puts("T", "a", "b") })
		for i, file := range []string{config.ConsumerOffsetsFile, config.LMQOffsetsFile} {
			require.NoError(t, safefile.Replace(o.Store.FS, file, fmt.Appendf(nil, `{"offsetTable":{"T@G":{0:%d}}}`, i+1), 0o600))
		}
		_, err := o.SetProperties(text)
		require.NoError(t, err)
		inWorld(t, o, func(t *testing.T, w *world) {
			got, _ := w.broker.Store().ConsumerOffset("T", "G", 0)
			require.Equal(t, want, got, text)
		})
	}
}

func TestMaxDiskLetsTheStoreChooseTheSizesThatAreNotSet(t *testing.T) {
	o := small("4.9")
	o.Store = rocketstore.Options{FS: memfs.New()}
	_, err := o.SetProperties("maxDisk=8388608\nmaxHashSlotNum=77")
	require.NoError(t, err)
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	require.EqualValues(t, 512<<10, b.Store().Layout().SegmentSize)
	require.EqualValues(t, 77, b.Store().Layout().IndexSlots)
	for range 200 {
		_, err := b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 60_000)})
		require.NoError(t, err)
	}
	start, end := b.Store().Bounds()
	require.Less(t, end-start, int64(8<<20))
	require.NoError(t, b.Shutdown(t.Context()))

	_, err = o.SetProperties("maxDisk=1000000")
	require.NoError(t, err)
	_, err = broker.New(t.Context(), &o)
	require.ErrorContains(t, err, "need at least")
	require.ErrorContains(t, err, "the setting is maxDisk")
}

func TestTheSettingNoKeptFilesReachesTheStore(t *testing.T) {
	inWorld(t, withSettings(t, small("4.9"), "noKeptFiles=true"), func(t *testing.T, w *world) {
		require.True(t, w.broker.Store().Retention().NoKeptFiles)
		require.Contains(t, w.peer().body(remoting.GetBrokerConfig), "noKeptFiles=true")
	})
}

func TestOnlyTheSettingChangesTheRecordedKeepUnconsumedUnderStorectl(t *testing.T) {
	base := small("4.9")
	for _, step := range []struct {
		text          string
		want, refuses bool
	}{
		{"keepUnconsumed=true", true, false},
		{"", true, false},
		{"keepUnconsumed=false", false, false},
		{"", false, false},
		{"refuseWhenFull=true", true, true},
		{"", true, true},
		{"keepUnconsumed=true", true, false},
	} {
		o := base
		_, err := o.SetProperties(step.text)
		require.NoError(t, err)
		o.Store.Wiring.Guest = true
		b, err := broker.New(t.Context(), &o)
		require.NoError(t, err)
		require.NoError(t, b.Shutdown(t.Context()))
		marker, err := ownfile.LoadMarker(o.Store.FS)
		require.NoError(t, err)
		require.Equal(t, step.want, marker.KeepUnconsumed, step.text)
		require.Equal(t, step.refuses, marker.RefuseWhenFull, step.text)
	}
}
