package replicated

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/sleep"
)

// lasting describes state that outlives the log. A member that lacks it copies it from another member.
type lasting struct {
	name, verb string
	file       string // exists until the member has its copy; an operator removes it to go on without one
	waiting    string // for [Status].Waiting

	wanted   func() bool
	unused   func(source *Status, logStart int64) bool // reports whether the group has no such state
	complete func() error                              // goes on without a copy
	// adopt installs the copy that a member sends. peer is true if the error is that member's fault.
	adopt func(io.Reader) (peer bool, err error)
}

// copyLasting asks the other members until the state is no longer wanted.
func (m *Member) copyLasting(target *state, l *lasting) error {
	for {
		if !exists(filepath.Join(m.opts.Dir, l.file)) {
			return l.complete()
		}
		m.setWaiting(l.waiting)
		if err := m.askEach(target, l); err != nil {
			return fmt.Errorf("copy the %s: %w", l.name, err)
		}
		if !l.wanted() {
			return nil
		}
		if !sleep.For(m.ctx, m.opts.ElectionTimeout) {
			return context.Cause(m.ctx)
		}
	}
}

// askEach tries each member once.
func (m *Member) askEach(target *state, l *lasting) error {
	start, _ := m.Store().Bounds()
	for _, s := range m.sources(target, start) {
		if l.unused(&s, start) {
			return l.complete()
		}
		conn, _, err := connect(m.ctx, m.from, s.Addr, request{Verb: l.verb, ID: s.ID, LogStart: start})
		if err == nil {
			var peer bool
			conn = compareConn{m.own(conn), callTimeout}
			peer, err = l.adopt(conn)
			if _ = conn.Close(); !peer { // checksums show that nothing is missing
				return err
			}
		}
		m.warnOnce(fmt.Errorf("copy the %s of %s: %w", l.name, s.Addr, err))
	}
	return nil
}

// sources returns the other members whose log reaches logStart. The leader comes last, because a transfer holds up its DeleteTopic.
func (m *Member) sources(target *state, logStart int64) (sources []Status) {
	for addr, s := range m.survey(m.ctx, slices.Concat(target.Peers, m.opts.Peers)) {
		switch {
		case addr == m.opts.Self || s.Group != m.identity.Group || !s.Role.takesEntries() || s.LogEnd < logStart:
		case s.Role == Leader:
			sources = append(sources, s)
		default:
			sources = slices.Insert(sources, 0, s)
		}
	}
	return sources
}
