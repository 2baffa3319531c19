package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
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
