package producer

import (
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// checks is a set of the checks that RocketMQ makes for a single message and skips for a batch. So a batch needs proof:
// the broker has just stored single messages that passed the same checks.
type checks uint8

const (
	checkRight   checks = 1 << iota // 4.9: the account may send to the topic
	checkKeyless                    // 5.x: the topic is not compacted
	checkSharded                    // the proxy: the topic's type allows a sharding key
	numChecks    = iota
)

// proofLasts is how long a proof holds for a producer without an account. An account may lose its right at any moment,
// so its proof holds only for the sends that already wait.
const proofLasts = 100 * time.Millisecond

// proof is what single sends have shown about a topic.
type proof struct {
	passed checks
	at     [numChecks]time.Time // when each check was last passed; not kept for our broker
	epoch  uint32               // counts the ends of proofs
}

// learn records the response to a single send that left in an epoch. passed is empty if the message could not have been gathered.
// Without a response, another broker may have the address by now.
func (t *brokerTopic) learn(passed checks, epoch uint32, resp *remoting.Command) {
	if resp == nil || !isStored(resp) {
		t.familiar.Store(false)
		t.proof = proof{epoch: t.proof.epoch + 1}
		return
	}
	if passed == 0 || epoch != t.proof.epoch { // a refusal may overtake the answer to an earlier send
		return
	}
	t.ours, t.spreads = t.p.client.IsOurs(t.addr), t.p.client.TakesSpread(t.addr)
	t.familiar.Store(t.ours || t.p.client.TakesBatches(t.addr, resp))
	t.proof.passed |= passed
	if t.ours {
		return
	}
	now := time.Now()
	for i := range t.proof.at {
		if passed&(1<<i) != 0 {
			t.proof.at[i] = now
		}
	}
}

// takesBatch reports whether the broker takes batches, and single messages have passed the checks since its last refusal.
func (t *brokerTopic) takesBatch(needed checks) bool {
	return t.familiar.Load() && needed&^t.proof.passed == 0
}

// stale returns the checks whose proof is too old for a load. Our broker checks batches itself.
func (t *brokerTopic) stale(d *load) (old checks) {
	if t.ours {
		return 0
	}
	since := d.began
	if !t.p.signs {
		since = since.Add(-proofLasts)
	}
	for i, at := range t.proof.at {
		if at.Before(since) {
			old |= 1 << i
		}
	}
	return old & d.checks
}
