package words_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/words"
)

func TestAShortenedMessageKeepsItsAdvice(t *testing.T) {
	long := strings.Repeat("語", 5000)
	for _, arg := range []any{long, errors.New(long)} {
		text := words.ShortSprintf("topic %v: create it", arg)
		require.Regexp(t, "^topic 語+…語+: create it$", text)
		require.LessOrEqual(t, len(text), 1024)
	}
}

func TestALogKeepsOnlyStacksWhole(t *testing.T) {
	var out strings.Builder
	long := strings.Repeat("x", 5000)
	log := words.ShortLogger(slog.New(slog.NewTextHandler(&out, nil))).With("n", 1)
	log.Warn("refused", "topic", long, "err", errors.New(long))
	require.Less(t, out.Len(), 2200)
	log.Error("panic", "stack", long)
	require.Contains(t, out.String(), long)
}
