package jobs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseTicket(f *testing.F) {
	for _, seed := range []string{"", strings.Repeat("A", TicketSize), strings.Repeat("_", TicketSize), strings.Repeat("A\n", TicketSize/2)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if parsed, ok := parseTicket(text); ok {
			again := parsed.text()
			require.Equal(t, text, string(again[:]))
		}
	})
}
