package main

import (
	"context"
	"encoding/binary"
	"slices"
	"time"
)

// joinTime lets the group find its queues. The messages of that time are not measured.
const joinTime = 6 * time.Second

// numberSize is the bytes at the start of a body that hold its number.
const numberSize = 8

// steady sends at a fixed rate while a group reads. A message's delay starts when it is due, so a stall of the sender counts too.
func (p *plan) steady(ctx context.Context, c client, body []byte) (figures, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	gap, began := time.Second/time.Duration(p.rate), time.Now()
	delays := make([]time.Duration, (joinTime+p.length)/gap+1) // by number; 0 has created the topic
	done := func(err error) {
		if err != nil {
			fail(err)
		}
	}
	go func() {
		for n := 1; n < len(delays) && ctx.Err() == nil; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * gap)))
			numbered := slices.Clone(body)
			binary.LittleEndian.PutUint64(numbered, uint64(n))
			c.begin(context.Background(), p.key(), numbered, done)
		}
	}()
	err := c.read(ctx, len(delays), func(body []byte) {
		n := binary.LittleEndian.Uint64(body)
		delays[n] = time.Since(began) - time.Duration(n)*gap
	})
	if err != nil {
		fail(err)
		return nil, context.Cause(ctx)
	}
	sorted := slices.Sorted(slices.Values(delays[joinTime/gap:]))
	micros := func(perMille int) int { return int(sorted[len(sorted)*perMille/1000].Microseconds()) }
	return figures{{"p50 µs", micros(500)}, {"p99 µs", micros(990)}, {"p99.9 µs", micros(999)}}, nil
}
