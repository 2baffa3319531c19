package grpcfront

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzGreeting(f *testing.F) {
	f.Add(preface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00more")
	f.Add(preface + "\xff\xff\xff\x04\x00\x00\x00\x00\x00")
	f.Fuzz(func(t *testing.T, sent string) {
		r := bufio.NewReaderSize(strings.NewReader(sent), maxGreeting)
		if peekGreeting(r) == nil {
			rest, _ := io.ReadAll(r)
			require.Equal(t, sent, string(rest))
			require.True(t, strings.HasPrefix(sent, preface))
		}
	})
}
