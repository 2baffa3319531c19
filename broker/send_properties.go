package broker

import (
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// checkProperties refuses messages that the store would accept but the broker does not support.
func (b *Broker) checkProperties(s *sendRequest) error {
	delay, delayed := s.properties.Get(message.PropertyDelay)
	level, err := strconv.ParseInt(delay, 10, 32)
	if delayed && err != nil { // it would be delivered without a delay
		return refused(remoting.SystemError, "property %s: %.80q is not a delay level", message.PropertyDelay, delay)
	}
	if level <= 0 && s.properties.Mentions(timerPrefix) {
		if err := b.checkTimer(s); err != nil {
			return err
		}
	}
	marked, _ := s.properties.Get(message.PropertyTransactionPrepared)
	prepared := s.sysFlag.Transaction() == message.FlagPrepared || marked == "true"
	switch {
	case prepared && b.live().RejectTransactions && !strings.HasPrefix(s.topic, systopic.RetryPrefix):
		return refused(remoting.NoPermission, "the broker[%s] sending transaction message is forbidden", b.opts.AdvertisedIP)
	case s.sysFlag.Transaction() == message.FlagCommit, s.sysFlag.Transaction() == message.FlagRollback:
		return refused(remoting.MessageIllegal, "a transaction is ended by END_TRANSACTION")
	}
	return nil
}

// stored returns the properties as this dialect stores them: the client's in their order, then the broker's.
func (b *Broker) stored(p message.Properties) (message.Properties, error) {
	return b.storedWithout(p, "")
}

// storedWithout is like stored, but removes the property drop.
func (b *Broker) storedWithout(p message.Properties, drop string) (message.Properties, error) {
	switch {
	case !b.rules.NamesCluster:
		return p.Rewrite(drop, ""), nil
	case b.rules.NamesRegion && !p.Mentions(message.PropertyUniqueKey):
	case p.Mentions(message.PropertyCluster), p.Mentions(propertyRegion), p.Mentions(propertyTrace):
	default:
		if more := b.additions(!b.live().NoTrace); more != "" {
			return p.Rewrite(drop, more), nil // no property to replace: one copy instead of four
		}
	}
	return b.storedSlowly(p.Rewrite(drop, ""))
}

// storedSlowly sets the broker's properties one by one, replacing existing ones in place.
func (b *Broker) storedSlowly(p message.Properties) (message.Properties, error) {
	p, err := p.Set(message.PropertyCluster, b.opts.Cluster)
	if err != nil || !b.rules.NamesRegion {
		return b.terminated(p), err
	}
	if _, ok := p.Get(message.PropertyUniqueKey); !ok {
		if p, err = p.Set(message.PropertyUniqueKey, b.unique.next()); err != nil {
			return p, err
		}
	}
	if p, err = p.Set(propertyRegion, b.opts.Region); err != nil {
		return p, err
	}
	return p.Set(propertyTrace, strconv.FormatBool(!b.live().NoTrace))
}

// terminated ends a list as the dialect's broker does: 4.9 omits the last separator.
func (b *Broker) terminated(p message.Properties) message.Properties {
	if b.rules.EndsProperties {
		return p
	}
	return message.Properties(strings.TrimSuffix(string(p), "\x02"))
}

// additions returns the properties to add to a message that has a unique key, or "" if they cannot be encoded.
func (b *Broker) additions(trace bool) message.Properties {
	if trace {
		return b.added[1]
	}
	return b.added[0]
}

// prepareAdditions encodes the results of additions once.
func (b *Broker) prepareAdditions() {
	for i, trace := range []bool{false, true} {
		pairs := []string{message.PropertyCluster, b.opts.Cluster}
		if b.rules.NamesRegion {
			pairs = append(pairs, propertyRegion, b.opts.Region, propertyTrace, strconv.FormatBool(trace))
		}
		if p, err := message.NewProperties(pairs...); err == nil {
			b.added[i] = b.terminated(p)
		}
	}
}

// Properties that the broker adds, and fields of the answer.
const (
	propertyRegion = "MSG_REGION"
	propertyTrace  = "TRACE_ON"
)
