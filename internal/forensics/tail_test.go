package forensics_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Tail waits for partial records, crosses segments, skips damage, and continues after a truncation.
func TestTailFollowsAMovingEnd(t *testing.T) {
	s := newTree()
	s.log(0, 4096, records(0, 2))
	second := records(2*recordSize, 1)
	errEnough := errors.New("enough")
	var c collector
	var got []int64
	steps := []func(){
		func() { s.log(0, 4096, records(0, 2), second[:50]) }, // half of it
		func() { s.log(0, 4096, records(0, 3)) },
		func() { s.log(0, 4096, records(0, 3), blank(4096, 3*recordSize)) }, // the next file is not there yet
		func() { s.log(4096, 4096) },
		func() { s.log(4096, 4096, records(4096, 1)) },
		func() { // damage with a record after it
			s.log(4096, 4096, records(4096, 1), make([]byte, 30), records(4096+recordSize+30, 1))
		},
		func() {},
		func() { delete(s.MapFS, "commitlog/00000000000000004096") }, // the log was cut
		func() {},
		func() { s.log(4096, 4096, records(4096, 1)) },
		func() { // retention removed the next segment
			delete(s.MapFS, "commitlog/00000000000000000000")
			delete(s.MapFS, "commitlog/00000000000000004096")
			s.log(12288, 4096, records(12288, 1))
		},
	}
	wait := func(context.Context) error {
		if len(steps) == 0 {
			return errEnough
		}
		steps[0]()
		steps = steps[1:]
		return nil
	}
	for r, err := range mustOpen(s).Tail(t.Context(), read.TailOptions{Wait: wait, Patience: 2}, c.add) {
		if errors.Is(err, errEnough) {
			break
		}
		require.NoError(t, err)
		got = append(got, r.PhysicalOffset)
	}
	const size = recordSize
	require.Equal(t, []int64{0, size, 2 * size, 4096, 4096 + size + 30, 4096, 12288}, got)
	require.Equal(t, []string{
		"zeros with data behind them|commitlog/00000000000000004096|101",
		"gap|commitlog/00000000000000012288|0",
	}, c.brief())
}

func TestTailBeginsAfterTheLastRecord(t *testing.T) {
	s := newTree()
	s.log(0, 4096, records(0, 3))
	ctx, stop := context.WithCancel(t.Context())
	waits := 0
	wait := func(context.Context) error {
		waits++
		if waits == 1 {
			s.log(0, 4096, records(0, 4))
			return nil
		}
		stop()
		return ctx.Err()
	}
	var got []int64
	for r, err := range mustOpen(s).Tail(ctx, read.TailOptions{From: -1, Wait: wait}, func(finding.Finding) {}) {
		require.NoError(t, err)
		got = append(got, r.PhysicalOffset)
	}
	require.Equal(t, []int64{3 * recordSize}, got)
}

func Example_tail() {
	once := read.TailOptions{Wait: func(context.Context) error { return context.Canceled }} // without one it goes on for ever
	for r, err := range mustOpen(exampleStore()).Tail(context.Background(), once, func(finding.Finding) {}) {
		if err != nil {
			break
		}
		fmt.Println(r.PhysicalOffset)
	}
	// Output: 0
}

func TestTheSearchForTheEndOfTheLogStopsWithItsContext(t *testing.T) {
	const size = 4 << 20
	s := newTree()
	s.log(0, size, records(0, size/recordSize-1))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	m := newMeter(s)
	d := openFS(t, m)
	for _, err := range d.Tail(ctx, read.TailOptions{From: -1}, func(finding.Finding) {}) {
		require.NoError(t, err)
	}
	var last error
	for _, err := range finder.InLog(ctx, d, finder.Filter{}, finder.Options{MaxScan: 1}, func(finding.Finding) {}) {
		last = err
	}
	require.ErrorIs(t, last, context.Canceled)
	require.Less(t, m.bytes.under("commitlog"), size/2)
}
