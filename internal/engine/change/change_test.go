package change_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/servicetest"
	"github.com/rocketstore/rocketstore/message"
)

func TestARefusedMessageLeavesTheChangeAsItWas(t *testing.T) {
	e := servicetest.New(t).Encoder()
	c := e.NewChange()
	defer c.Release()
	require.NoError(t, c.Add(&message.Message{Topic: "T"}, nil))
	before := slices.Clone(c.Records)
	for _, m := range []message.Message{{}, {Topic: "T", Body: make([]byte, e.MaxRun)}} {
		require.ErrorIs(t, c.Add(&m, nil), commitlog.ErrMessageIllegal)
		require.Equal(t, before, c.Records)
		require.Len(t, c.Runs, 1)
	}
}
