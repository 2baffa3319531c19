package producer

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"unsafe"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/message"
)

// choices holds the queues that one route offers to selectors.
type choices struct {
	route  *client.Route
	queues []Queue
	listed map[Queue]bool
	copies sync.Pool // *[]Queue that no selector has changed; a new copy for each send would cost more than the send
}

// choicesOf returns the choices of a route. It keeps those of each topic's latest route.
func (p *Producer) choicesOf(r *client.Route) *choices {
	if kept, ok := p.choices.Load(r.Topic); ok && kept.(*choices).route == r {
		return kept.(*choices)
	}
	c := &choices{route: r, queues: p.withoutNamespace(r.Write), listed: make(map[Queue]bool, len(r.Write))}
	for _, q := range c.queues {
		c.listed[q] = true
	}
	c.copies.New = func() any { return new(slices.Clip(slices.Clone(c.queues))) }
	p.choices.Store(r.Topic, c)
	return c
}

// run calls a selector and validates its choice.
func (c *choices) run(sel Selector, m *message.Message, arg any) (q Queue, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: panic: %v", ErrSelector, v)
		}
	}()
	lent := c.copies.Get().(*[]Queue)
	q, err = sel(*lent, m, arg)
	if bytes.Equal(memoryOf(*lent), memoryOf(c.queues)) {
		c.copies.Put(lent)
	}
	if err != nil {
		return q, fmt.Errorf("%w: %w", ErrSelector, err)
	}
	if !c.listed[q] {
		return q, fmt.Errorf("%w: %v is not a queue of the topic", ErrSelector, q)
	}
	return q, nil
}

// memoryOf returns the bytes of a list. Comparing them is much faster than comparing the queues.
func memoryOf(queues []Queue) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(queues))), len(queues)*int(unsafe.Sizeof(Queue{})))
}
