package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/replica"
)

// copyLog copies the log from other members until the store reaches the end of a snapshot. Any member will do, because
// stores hold only agreed bytes.
func (m *Member) copyLog(s *state) error {
	for !m.hasLog(s.End) {
		m.mu.Lock()
		m.copying = s.Index
		m.mu.Unlock()
		m.setWaiting(fmt.Sprintf("a copy of the log up to offset %d", s.End))
		for addr, source := range m.survey(m.ctx, slices.Concat(s.Peers, m.opts.Peers)) {
			if source.Group != m.identity.Group || source.Role == Copying || source.LogEnd < s.End {
				continue
			}
			err := m.copyFrom(addr, source.ID, s.End)
			if m.hasLog(s.End) {
				return nil
			}
			if err := m.handleCopyError(addr, err); err != nil {
				return err
			}
		}
		if !sleep(m.ctx, m.pollEvery()) {
			return context.Cause(m.ctx)
		}
	}
	return nil
}

func (m *Member) hasLog(upTo int64) bool {
	_, end := m.Store().Bounds()
	return end >= upTo
}

// copyFrom follows one member until the log reaches a physical offset. It always returns an error.
func (m *Member) copyFrom(addr, id string, upTo int64) error {
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	conn, _, err := connect(ctx, addr, request{Verb: verbLog, ID: id})
	if err != nil {
		return err
	}
	return replica.Follow(ctx, m.Store(), conn, &replica.FollowOptions{Synced: func(int64) {
		if m.hasLog(upTo) {
			cancel()
		}
	}})
}

// handleCopyError prepares the next attempt, or returns an error if none can succeed.
func (m *Member) handleCopyError(addr string, err error) error {
	_, differs := errors.AsType[*replica.DivergedError](err)
	switch {
	case differs:
		return diverged("it does not match the log of %s", addr)
	case errors.Is(err, rocketstore.ErrDiskFull), m.ctx.Err() != nil:
		return err
	case errors.Is(err, replica.ErrBehind):
		m.opts.Logger.Warn("the group has deleted all messages that this member has; starting with an empty log")
		return m.emptyStore()
	}
	m.opts.Logger.Warn("log not copied; will retry", "peer", addr, "err", err)
	return nil
}
