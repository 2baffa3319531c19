package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

func TestAReadOnlyStoreQueuesTheRecordsAfterAnyDamage(t *testing.T) {
	for name, harm := range map[string]func(log []byte){
		"a wrong CRC":         func(log []byte) { log[4100]++ },
		"two of them in turn": func(log []byte) { log[4100]++; log[4300]++ },
		"zeros":               func(log []byte) { clear(log[4000:4400]) },
	} {
		t.Run(name, func(t *testing.T) {
			p := sixtyRecords(t, harm)
			d, err := Plan(t.Context(), p, nil)
			require.NoError(t, err)
			require.Equal(t, kinds.Damage, d.Refused.Kind)
			require.NoError(t, Adopt(p, d))
			u, err := p.Queues.Lookup("T", 0).Get(59)
			require.NoError(t, err)
			require.EqualValues(t, 59*200, u.PhysicalOffset)
		})
	}
}
