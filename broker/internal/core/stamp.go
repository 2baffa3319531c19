package core

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/message"
)

// Properties that the broker adds, and fields of the answer.
const (
	PropertyRegion = "MSG_REGION"
	PropertyTrace  = "TRACE_ON"
)

// stamp adds the broker's properties to messages.
type stamp struct {
	dialect         *dialect.Dialect
	cluster, region string
	ids             *convention.IDGenerator
	// What a message with a unique key gets, or "" if that cannot be encoded.
	traced, untraced message.Properties
}

func newStamp(o *Settings, d *dialect.Dialect, ip netip.Addr) *stamp {
	s := &stamp{dialect: d, cluster: o.Cluster, region: o.Region, ids: convention.NewIDGenerator(ip)}
	s.traced, s.untraced = s.encode(true), s.encode(false)
	return s
}

func (s *stamp) encode(trace bool) message.Properties {
	pairs := []string{message.PropertyCluster, s.cluster}
	if s.dialect.NamesRegion {
		pairs = append(pairs, PropertyRegion, s.region, PropertyTrace, strconv.FormatBool(trace))
	}
	p, err := message.NewProperties(pairs...)
	if err != nil {
		return ""
	}
	return terminated(s.dialect, p)
}

// apply returns the properties as the dialect stores them: the client's in their order but without drop, then the broker's.
func (s *stamp) apply(p message.Properties, drop string, trace bool) (message.Properties, error) {
	more := s.untraced
	if trace {
		more = s.traced
	}
	switch {
	case !s.dialect.NamesCluster:
		return p.Rewrite(drop, ""), nil
	case s.dialect.NamesRegion && !p.Mentions(message.PropertyUniqueKey):
	case p.Mentions(message.PropertyCluster), p.Mentions(PropertyRegion), p.Mentions(PropertyTrace):
	case more != "":
		return p.Rewrite(drop, more), nil // no property to replace: one copy instead of four
	}
	return s.applySlowly(p.Rewrite(drop, ""), trace)
}

// applyToBatch is apply for the header of a batch. The result has no unique key, which would replace those of the messages.
func (s *stamp) applyToBatch(p message.Properties, trace bool) (message.Properties, error) {
	stamped, err := s.apply(p, "", trace)
	if stamped.Mentions(message.PropertyUniqueKey) {
		stamped = stamped.Delete(message.PropertyUniqueKey)
	}
	return stamped, err
}

// applySlowly sets the broker's properties one by one, replacing existing ones in place.
func (s *stamp) applySlowly(p message.Properties, trace bool) (message.Properties, error) {
	p, err := p.Set(message.PropertyCluster, s.cluster)
	if err != nil || !s.dialect.NamesRegion {
		return terminated(s.dialect, p), err
	}
	if _, ok := p.Get(message.PropertyUniqueKey); !ok {
		if p, err = p.Set(message.PropertyUniqueKey, s.ids.Next()); err != nil {
			return p, err
		}
	}
	if p, err = p.Set(PropertyRegion, s.region); err != nil {
		return p, err
	}
	return p.Set(PropertyTrace, strconv.FormatBool(trace))
}

// terminated ends a list as the dialect's broker does: 4.9 omits the last separator.
func terminated(d *dialect.Dialect, p message.Properties) message.Properties {
	if d.EndsProperties {
		return p
	}
	return message.Properties(strings.TrimSuffix(string(p), "\x02"))
}
