package peers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Run exchanges rules with the other members and records the differences, until ctx ends.
func (l *Link) Run(ctx context.Context) {
	var last string
	for pause := time.Second / 20; wait.For(ctx, pause); pause = min(2*pause, time.Second) {
		found := l.compare(ctx)
		lasts := found == last || found == "" // a change may be on its way
		last = found
		if lasts && *l.differs.Swap(&found) != found && found != "" {
			l.opts.Logger.Warn("a failover would change what clients may do: make the members equal", "difference", found)
		}
	}
}

// compare describes how the members that answer differ from this one.
func (l *Link) compare(ctx context.Context) string {
	s := l.opts.Status()
	if s.Group == "" {
		return ""
	}
	var replies []*reply
	began, needed := time.Now(), othersNeeded(&s)
	for r := range callOthers(ctx, &s, backgroundTime, l.exchange) {
		replies = append(replies, r)
		if l.confirms(r) {
			needed--
		}
		if needed <= 0 {
			l.confirmed.Store(&began)
		}
	}
	var found []string
	own, err := l.own()
	if err != nil {
		found = append(found, err.Error())
	}
	settings := l.opts.Settings()
	for _, r := range replies {
		if r.err == nil && r.Fingerprint != own.Fingerprint {
			found = append(found, consensus.RulesDiffer+" from those of "+r.Addr)
		}
		for name, theirs := range r.Settings {
			if value, known := settings[name]; known && value != theirs {
				found = append(found, fmt.Sprintf("its %s differs from that of %s", name, r.Addr))
			}
		}
	}
	slices.Sort(found)
	return strings.Join(found, "; ")
}
