package crc_test

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/crc"
)

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{27}).Read(b) // never fails
	return b
}

func TestEveryLengthAndAlignmentGivesTheSumOfTheStandardLibrary(t *testing.T) {
	b := noise(5 << 20)
	for from := range 65 {
		for n := range 1400 {
			if text := b[from : from+n]; crc.IEEE(text) != crc32.ChecksumIEEE(text) {
				t.Fatalf("wrong sum of %d bytes from %d on", n, from)
			}
		}
		require.Equal(t, crc32.ChecksumIEEE(b[from:]), crc.IEEE(b[from:]))
	}
}

func FuzzIEEE(f *testing.F) {
	f.Add([]byte("123456789"))
	f.Add(make([]byte, 1025))
	f.Fuzz(func(t *testing.T, b []byte) { require.Equal(t, crc32.ChecksumIEEE(b), crc.IEEE(b)) })
}

func BenchmarkIEEE(b *testing.B) {
	for _, n := range []int{16, 128, 200, 1 << 10, 4 << 10} {
		run := func(name string, sum func([]byte) uint32) {
			b.Run(fmt.Sprintf("bytes=%d/by=%s", n, name), func(b *testing.B) {
				text := noise(n)
				b.SetBytes(int64(n))
				for b.Loop() {
					sum(text)
				}
			})
		}
		run("standard", crc32.ChecksumIEEE)
		run("ours", crc.IEEE)
	}
}
