package core

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

// The fast path and the slow path store the same properties for any input.
func TestStoredPropertiesAreThoseAddedOneByOne(t *testing.T) {
	pieces := []string{
		"UNIQ_KEY\x01u\x02", "WAIT\x01true\x02", "CLUSTER\x01other\x02", "TRACE_ON\x01false\x02", "MSG_REGION\x01r\x02", "XCLUSTER\x01WAIT\x02", "KEYS\x01k",
		"\x02", "\x01", "WAIT", "",
	}
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		inCore(t, line, func(t *testing.T, c *Core) {
			random := rand.New(rand.NewPCG(5, 6))
			for range 5000 {
				text := []string{"UNIQ_KEY\x01id\x02"} // else each has an id of its own
				for range random.IntN(5) {
					text = append(text, pieces[random.IntN(len(pieces))])
				}
				p := message.Properties(strings.Join(text, ""))
				for _, drop := range []string{"", "WAIT"} {
					quick, err := c.Sends.stamp.apply(p, drop, true)
					require.NoError(t, err)
					slow := p.Delete(drop)
					if c.dialect.NamesCluster {
						slow, err = c.Sends.stamp.applySlowly(slow, true)
					}
					require.NoError(t, err)
					require.Equal(t, slow, quick, "%q without %q", p, drop)
				}
			}
		})
	}
}
