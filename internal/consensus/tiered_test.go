package consensus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestAGroupRefusesTieredStorage(t *testing.T) {
	m := &Member{opts: Options{Dir: golden.Unpack(t, golden.Tiered)}}
	require.ErrorContains(t, m.examineDirectory(), "a group cannot share tiered storage: queue AmberAudit/0")
}
