package consensus

import (
	"io"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/statesync"
)

// wantedState describes state that outlives the log. A member that lacks it copies it from another member.
type wantedState struct {
	name, verb string
	file       string // exists until the member has its copy; an operator removes it to go on without one
	waiting    string // for [Status].Waiting
	once       bool   // ask each member once, whether the file exists or not

	complete func() error // goes on with what the member has
	adopt    func(io.Reader) error
}

// syncState asks the other members until the state is no longer wanted.
func (m *Member) syncState(target *state, w *wantedState) error {
	m.setWaiting(w.waiting)
	fetch := statesync.Fetch{Name: w.name, Adopt: w.adopt, Failed: m.warnOnce, Pause: m.opts.ElectionTimeout}
	fetch.Wanted = func() bool { return !fetch.Adopted && (w.once || exists(filepath.Join(m.opts.Dir, w.file))) }
	if w.once {
		fetch.Pause = 0
	}
	fetch.Sources = func() (list []statesync.Source) {
		start, _ := m.store.Load().Bounds()
		for _, s := range m.sources(target, start) {
			list = append(list, m.source(&s, request{Verb: w.verb, LogStart: start}))
		}
		return list
	}
	if err := fetch.Run(m.ctx); err != nil {
		return err
	}
	return w.complete()
}

// source returns the source that sends a request to a member.
func (m *Member) source(s *Status, req request) statesync.Source {
	req.ID = s.ID
	return statesync.Source{Addr: s.Addr, Open: func() (io.ReadWriteCloser, error) {
		conn, _, err := connect(m.ctx, m.from, s.Addr, req)
		if err != nil {
			return nil, err
		}
		return compareConn{m.own(conn), callTimeout}, nil
	}}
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
