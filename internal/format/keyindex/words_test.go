package keyindex

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestWordsAgreeWithAMap(t *testing.T) {
	const words = 40
	random, x := rand.New(rand.NewPCG(3, 4)), New(memfs.New(), "words", false)
	want := map[Word][]int64{}
	for range 12 {
		b, from := x.NewBuilder(), x.End()
		b.most = 100
		to := from + 1 + random.Int64N(900)
		for at := from; at < to; at++ {
			w := Word(random.Uint64N(1 + random.Uint64N(words))) // the first words fill several pages, and some never occur
			want[w] = append(want[w], at)
			require.NoError(t, b.AddWord(w, at))
			require.NoError(t, b.AddWord(w, at)) // a key may repeat a word
		}
		run, err := b.Finish(t.Context(), Span{From: from, To: to})
		require.NoError(t, err)
		require.NoError(t, x.Add(run))
		for w := range Word(words + 1) {
			got, end, err := x.WithAny(w)
			require.NoError(t, err)
			require.Equal(t, want[w], got, w)
			require.Equal(t, to, end)
		}
	}
}
