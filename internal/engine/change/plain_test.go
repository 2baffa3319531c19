package change

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

func TestZerosAndLightQueuesAreFoundAtEveryPosition(t *testing.T) {
	var e Encoder
	for _, filler := range []string{"a", "\x01", "N", "\x80", "\xff"} {
		for before := range 20 {
			for after := range 20 {
				around := func(s string) message.Properties {
					return message.Properties(strings.Repeat(filler, before) + s + strings.Repeat(filler, after))
				}
				require.True(t, e.EncodesPlainly(around("")))
				require.True(t, e.EncodesPlainly(around("M")))
				require.False(t, e.EncodesPlainly(around("\x00")))
				require.False(t, e.EncodesPlainly(around(claimsPrefix)))
			}
		}
	}
}
