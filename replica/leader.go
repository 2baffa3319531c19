package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// errFollower means that a member of a replicated broker answered, but does not lead.
var errFollower = errors.New("this member does not lead its group")

// brokerGroup is what a copy knows of a replicated broker. It is empty for a single broker.
type brokerGroup struct {
	mu    sync.Mutex
	given string // the Copy.Master that led to this group
	name  string // brokerName
	peers []string
}

// trackPeers records the members that a response lists.
func (g *brokerGroup) trackPeers(resp *remoting.Command) {
	if list := resp.Fields.Get(remoting.FieldPeers); list != "" {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.peers = strings.Split(list, ",")
	}
}

// candidates returns the addresses at which the master may be. No link runs meanwhile.
func (c *Copy) candidates() []string {
	addrs := strings.Split(c.Master, ",")
	if c.HAAddr == "" { // a given HA address belongs to one member
		addrs = append(addrs, c.brokerGroup.peers...)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// awaitMaster is findMaster for the first connection. It waits for an election if a follower answers.
func (c *Copy) awaitMaster(ctx context.Context, m *master) (remoting.Fields, error) {
	if g := &c.brokerGroup; g.given != c.Master {
		g.given, g.name, g.peers = c.Master, "", nil
	}
	for began := time.Now(); ; wait.For(ctx, minRetry) {
		settings, err := c.findMaster(ctx, m)
		if !errors.Is(err, errFollower) || ctx.Err() != nil || time.Since(began) > silenceLimit {
			return settings, err
		}
	}
}

// memberWait limits the wait for silent members once a follower has answered. That follower may be elected next.
const memberWait = 3 * time.Second

// findMaster asks all candidates at once, points m to the one that leads, and returns its settings.
func (c *Copy) findMaster(ctx context.Context, m *master) (remoting.Fields, error) {
	type answer struct {
		from     *master
		settings remoting.Fields
		err      error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addrs, g := c.candidates(), &c.brokerGroup
	answers := make(chan answer, len(addrs))
	for _, addr := range addrs {
		asking.Go(func() {
			from := &master{addr: addr, client: m.client, brokerGroup: new(brokerGroup)}
			settings, err := from.settings(ctx)
			answers <- answer{from, settings, err}
		})
	}
	var errs []error
	for range addrs {
		a := <-answers
		switch name, peers := a.settings.Get("brokerName"), a.from.brokerGroup.peers; {
		case a.err == nil && len(addrs) > 1 && g.name != "" && name != g.name:
			a.err = linkError{fmt.Errorf("%s is the broker %s, want %s", a.from.addr, name, g.name)}
		case a.err == nil:
			m.addr, m.javaTimer, m.hasModes, m.ours, g.name = a.from.addr, a.from.javaTimer, a.from.hasModes, a.from.ours, name
			g.peers = peers
			return a.settings, nil
		case errors.Is(a.err, ErrUnsupported):
			return nil, a.err
		case errors.Is(a.err, errFollower):
			defer time.AfterFunc(memberWait, cancel).Stop()
			g.peers = slices.Compact(slices.Sorted(slices.Values(append(g.peers, peers...))))
		}
		errs = append(errs, a.err)
	}
	return nil, errors.Join(errs...)
}
