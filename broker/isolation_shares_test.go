package broker_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/network"
)

// A stranger keeps all limits full, in a random order and across restarts. In each round, the owner of Wages connects again,
// waits in two groups, sends, and receives exactly that message. A third account creates a topic and a group.
func TestNoAccountReachesTheShareOfAnother(t *testing.T) {
	for seed := range cmp.Or(*isolationSeeds, longtest.Size(2, 6)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withTenants(t, []string{"5.3", "4.9", "3.1"}[seed%3], func(t *testing.T, w *world) {
				h := &exhaustion{world: w, rng: rand.New(rand.NewPCG(uint64(seed), 1))}
				limit := func() int { return 8 + h.rng.IntN(12) }
				settings := fmt.Sprintf("maxConnections=%d\nmaxHeldPulls=%d\nmaxTopics=%d\nmaxConsumerGroups=%d", limit(), limit(), limit(), limit())
				for round := range 8 {
					if round == 0 || h.rng.IntN(4) == 0 {
						w.restartWith(settings)
						h.stranger, h.held = w.tenant("stranger"), nil
						h.stranger.must(pullAs("Own", "Orders", 0))
					}
					h.exhaust(round)
					h.serveOthers(round)
				}
			})
		})
	}
}

// exhaustion is one history in which a stranger takes all that it may.
type exhaustion struct {
	*world
	rng      *rand.Rand
	stranger tenant
	held     []*peer // its further connections
}

// start makes a request that may wait. The channel receives nil if the broker closes the connection.
func (h *exhaustion) start(p *peer, account string, req *remoting.Command) <-chan *remoting.Command {
	answer := make(chan *remoting.Command, 1)
	remoting.Sign(req, &network.Credentials{AccessKey: account, SecretKey: "12345678"})
	go func() {
		resp, _ := p.c.Call(h.t.Context(), "broker", req)
		answer <- resp
	}()
	synctest.Wait()
	return answer
}

func waitingPull(group, topic string, offset int64) *remoting.Command {
	return pulling{group: group, topic: topic, offset: offset, flags: subscribes | mayWait, wait: time.Minute}.request()
}

// exhaust gives some connections back, and then asks for more of everything until it is refused.
func (h *exhaustion) exhaust(round int) {
	keep := h.rng.IntN(len(h.held) + 1)
	for _, p := range h.held[keep:] {
		p.lose()
	}
	h.held = h.held[:keep]
	steps := []func(){h.fillConnections, h.fillWaitingRoom}
	for _, c := range autoCreations {
		steps = append(steps, func() { require.GreaterOrEqual(h.t, c.fill(h.t, h.stranger.try, fmt.Sprint("r", round)), 0) })
	}
	for _, i := range h.rng.Perm(len(steps)) {
		steps[i]()
	}
}

func (h *exhaustion) fillConnections() {
	for p := h.peer(); <-h.start(p, "stranger", pullAs("Own", "Orders", 0)) != nil; p = h.peer() {
		h.held = append(h.held, p)
		require.Less(h.t, len(h.held), h.opts.MaxConns)
	}
	require.Len(h.t, h.held, h.opts.MaxConns-1)
}

func (h *exhaustion) fillWaitingRoom() {
	for range h.opts.Tuning().MaxHeld + 1 {
		req := waitingPull("Own", "Orders", 0)
		if h.rng.IntN(2) == 0 {
			req = popWages("consumerGroup=Own", "topic=roll", "pollTime=60000")
		}
		if answer := h.start(h.stranger.peer, "stranger", req); len(answer) > 0 {
			require.Contains(h.t, []int32{remoting.SystemBusy, remoting.PollingFull}, (<-answer).Code)
			return
		}
	}
	require.Fail(h.t, "the stranger has passed maxHeldPulls")
}

func (h *exhaustion) serveOthers(round int) {
	owner, body := h.tenant("owner"), fmt.Sprint("secret", round)
	owner.must(withBody(remoting.Heartbeat, string(heartbeat("c", "pay_roll", "CLUSTERING", 1, "Wages", "*"))))
	pull := h.start(owner.peer, "owner", waitingPull("pay_roll", "Wages", int64(round)))
	pop := h.start(owner.peer, "owner", popWages("pollTime=60000", "invisibleTime=3600000"))
	require.Zero(h.t, len(pull)+len(pop), "both requests wait")
	owner.must(sendOf("Wages", body))
	require.Equal(h.t, []string{body}, bodies(h.t, <-pull))
	require.Equal(h.t, []string{body}, bodies(h.t, <-pop))

	third, name := h.tenant("member"), fmt.Sprint("New", round)
	third.must(sendOf(name, name))
	synctest.Wait()
	require.Equal(h.t, []string{name}, bodies(h.t, third.must(pullAs(name, name, 0))))
	owner.lose()
	third.lose()
}
