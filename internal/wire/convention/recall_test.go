package convention_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/wire/convention"
)

const of533 = "djEgVG9waWM1IGJyb2tlci1hIDE3OTU5ODQyNDAwMDEgN0YwMDAwMDE2RkQwNUZGRDJCMjc5NDk3REM5QTAwMDI="

func TestTheHandleOfARealBrokerIsReadAndWritten(t *testing.T) {
	h, err := convention.ParseRecallHandle(of533)
	require.NoError(t, err)
	require.Equal(t, convention.RecallHandle{Topic: "Topic5", Broker: "broker-a", Time: 1795984240001, Key: "7F0000016FD05FFD2B279497DC9A0002"}, h)
	require.Equal(t, of533, h.String())
}

func FuzzParse(f *testing.F) {
	f.Add(of533)
	f.Add(convention.RecallHandle{Key: "with a space"}.String())
	f.Fuzz(func(t *testing.T, text string) {
		if h, err := convention.ParseRecallHandle(text); err == nil {
			again, err := convention.ParseRecallHandle(h.String())
			require.NoError(t, err)
			require.Equal(t, h, again)
		}
	})
}
