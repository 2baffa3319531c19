package commitlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A chain that doubted sound records would only be slow, so no other test would notice.
func TestAChainOfSoundSealsIsSound(t *testing.T) {
	var chain sealChain
	for i, properties := range []string{"", "A\x01b", "A\x01b\x02", "\x02"} {
		r := Record{Magic: MagicV1, PhysicalOffset: int64(i), Topic: []byte("T"), Properties: []byte(properties), Seal: Sealed}
		b := r.AppendTo(nil)
		r.Size = int32(len(b))
		chain.add(&r, b)
		require.True(t, chain.isSound(), "%q", properties)
	}
}
