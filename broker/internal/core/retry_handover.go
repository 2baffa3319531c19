package core

import (
	"context"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// pullers remembers the pairs of topic and group that have pulled since they last popped.
type pullers struct {
	mu    sync.RWMutex
	pairs map[pop.Key]bool
}

func (p *pullers) has(k pop.Key) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.pairs[k]
}

// maxPullers limits the memory. At the limit the table starts again, and the next pulls fill it.
const maxPullers = 1 << 18

func (p *pullers) set(k pop.Key, pulls bool) {
	if p.has(k) == pulls {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pairs == nil || len(p.pairs) >= maxPullers {
		p.pairs = map[pop.Key]bool{}
	}
	p.pairs[pop.Key{Topic: strings.Clone(k.Topic), Group: strings.Clone(k.Group)}] = pulls
}

// handOverRetries gives the retries of POP to the groups that have moved to pull consumers. Those must read their retry topic,
// which a lite pull consumer does not. The other direction needs no broker, because an open work queue fetches its retries itself.
func (c *state) handOverRetries(ctx context.Context) {
	pulls := func(k pops.Key) bool { return c.pullers.has(pop.Key{Topic: k.Topic, Group: k.Name}) }
	for _, k := range c.owner.Jobs.Left(func(k pops.Key) bool { return pulls(k) && pulls(k.Pulled()) }) {
		c.popping.DropIdle(pop.Key{Topic: k.Topic, Group: k.Name})
		c.owner.Jobs.HandOver(ctx, k)
	}
}
