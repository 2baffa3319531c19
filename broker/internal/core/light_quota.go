package core

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// lightQuota keeps the light queues with messages within maxLmqConsumeQueueNum. That is a total for all accounts, without reserves.
//
// The store shows a queue only after its first message has entered. So a send claims each empty queue that it names, and the
// claims count too. Otherwise each message of a batch, each concurrent send and each waiting message would find the same room.
// The claims of waiting messages are saved with the creators, so they survive a restart. Lock order: the quota, then the creators.
type lightQuota struct {
	mu     sync.Mutex
	claims map[string]lightClaim
	count  int // at least the queues that have messages or a claim
}

// lightClaim keeps the room for an empty queue while sends to it are under way, and until its waiting messages are due.
type lightClaim struct {
	sends int
	until int64 // Unix ms
}

// lightClaims is what one request has claimed.
type lightClaims struct {
	until   map[string]int64 // by queue; 0 for a message that enters at once
	counted bool             // it has listed the store's queues
}

// How long a claim outlasts the due time of a message, and the send of a prepared message.
const deliverySlack, commitSlack = time.Minute, time.Hour

// restoreLight reads the saved claims. Messages that became due while the broker was down get time to enter.
func (c *Sends) restoreLight() {
	c.light.claims = map[string]lightClaim{}
	soon := c.now() + deliverySlack.Milliseconds()
	c.creators.KeepLight(func(name string, until int64) bool {
		c.light.claims[name] = lightClaim{until: max(until, soon)}
		return c.settings().Light.Limited
	})
}

// claimLight claims the empty light queues of a list for a message, or refuses it. The send must end with releaseLight.
func (c *Sends) claimLight(s *SendRequest, list string, p message.Properties) error {
	o := c.settings().Light
	if !o.Limited {
		return nil
	}
	var empty []string
	for name := range strings.SplitSeq(list, ",") {
		if names.IsLight(name) && c.isEmpty(name) {
			empty = append(empty, strings.Clone(name)) // do not retain the request
		}
	}
	if len(empty) == 0 {
		return nil
	}
	slices.Sort(empty)
	empty = slices.Compact(empty)
	q := &c.light
	q.mu.Lock()
	defer q.mu.Unlock()
	if s.light == nil {
		s.light = &lightClaims{until: map[string]int64{}}
	}
	if !s.light.counted && c.countUnclaimed(empty) > 0 {
		if err := c.recountLight(); err != nil {
			return err
		}
		s.light.counted = true
	}
	added := c.countUnclaimed(empty)
	if added > 0 && q.count+added > o.MaxQueues {
		return refusal.Forbidden.Errorf("cannot begin the light queues %.200s: the limit of %d is reached; delete unused ones, or raise maxLmqConsumeQueueNum",
			list, o.MaxQueues)
	}
	q.count += added
	until := c.entersBy(s.SysFlag, p)
	for _, name := range empty {
		earlier, claimed := s.light.until[name]
		if !claimed {
			q.claims[name] = lightClaim{q.claims[name].sends + 1, q.claims[name].until}
		}
		s.light.until[name] = max(earlier, until)
	}
	return nil
}

// countUnclaimed returns how many of the queues are still empty, and have no claim. The caller holds the quota's lock.
func (c *Sends) countUnclaimed(queues []string) (n int) {
	for _, name := range queues {
		if _, claimed := c.light.claims[name]; !claimed && c.isEmpty(name) {
			n++
		}
	}
	return n
}

// recountLight makes the quota's count exact. The caller holds its lock.
func (c *Sends) recountLight() error {
	now := c.now()
	before := len(c.light.claims)
	maps.DeleteFunc(c.light.claims, func(_ string, claim lightClaim) bool { return claim.sends == 0 && claim.until <= now })
	count := len(c.light.claims)
	if count < before {
		c.creators.KeepLight(func(name string, _ int64) bool { return c.light.claims[name].until > 0 })
	}
	for q, err := range c.store.Queues(context.Background()) { // it waits for the messages of the released claims
		if err != nil {
			return err
		}
		if _, claimed := c.light.claims[q.Topic]; !claimed && names.IsLight(q.Topic) && q.Min < q.Max {
			count++
		}
	}
	c.light.count = count
	return nil
}

// entersBy returns the time by which a message that waits has entered its queues, in Unix ms. For other messages it returns 0.
func (c *Sends) entersBy(flag message.SysFlag, p message.Properties) int64 {
	now := c.now()
	if marked, _ := p.Get(message.PropertyTransactionPrepared); marked == "true" || flag.Transaction() == message.FlagPrepared {
		return now + commitSlack.Milliseconds()
	}
	delay, _ := p.Get(message.PropertyDelay)
	level, _ := strconv.Atoi(delay) // checkProperties refuses an invalid level or time
	if level > 0 {
		levels, _ := derive.ParseDelayLevels(c.parts().DelayLevels()) // the store has checked them
		return levels.DeliverAt(level, now) + deliverySlack.Milliseconds()
	}
	if wish, _ := timer.WishOf(p, now); wish.Due > 0 {
		return wish.Due + deliverySlack.Milliseconds()
	}
	return 0
}

// releaseLight ends the claims of a request, except for the waiting messages that it has stored.
func (c *Sends) releaseLight(s *SendRequest, stored bool) {
	if s.light == nil {
		return
	}
	q, addedClaim := &c.light, false
	q.mu.Lock()
	for name, until := range s.light.until {
		claim := q.claims[name]
		claim.sends--
		if stored && until > claim.until {
			addedClaim = addedClaim || claim.until == 0
			claim.until = until
			c.creators.ClaimLight(name, until)
		}
		q.claims[name] = claim
		if claim == (lightClaim{}) {
			delete(q.claims, name)
		}
	}
	full := q.count >= c.settings().Light.MaxQueues
	q.mu.Unlock()
	s.light = nil
	c.creators.SaveIf(addedClaim && full)
}
