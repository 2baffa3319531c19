package consensus

import (
	"bytes"
	"context"
	"slices"
)

// This file holds all that only the previous release needs. v0.5.0 and those before it state no release. They list the kinds of
// change that they know, and keep a list of those that the group has used. Delete the file when v0.5.0 can no longer be a member.

// allKinds returns the kinds that v0.5.0 knows. Its leader writes a kind only if each member's status lists it.
func allKinds() []string {
	return []string{"atomic batches", "timers and work queues", "trims, deleted topics and values", "compacted topics", lastKind}
}

// lastKind came with v0.4.0. An entry of a kind marks the earlier kinds as used too.
const lastKind = "light queues"

// announceKinds makes v0.5.0 count all kinds as used. Otherwise its new members would copy no catalog and no compaction logs.
func (t *Term) announceKinds() error {
	if t.member.current().Release > 0 {
		return nil
	}
	return t.proposer.propose(nil, &edit{Kind: lastKind})
}

// setFormat prepares a snapshot for v0.5.0: it reads one with all kinds, and stops at one that is taken after the upgrade.
func (s *state) setFormat() {
	s.Format, s.Kinds = formatWithRelease, nil
	if s.Release == 0 {
		s.Format, s.Kinds = formatWithKinds, allKinds()
	}
}

// findRelease returns the release of a member that states none: 5, or 4 for any older one.
//
// v0.4.0 has the same status as v0.5.0, and the same requests. Only their brokers differ: that of v0.5.0 knows the field "receipts" of a
// call, so it alone fails at a wrong type there. A member without a broker therefore passes for v0.5.0. So does one that has not joined
// a group yet, until it is asked again.
func (m *Member) findRelease(ctx context.Context, addr string, s *Status) (int, error) {
	const v040, v050 = 4, 5
	if !slices.Contains(s.Kinds, lastKind) {
		return v040, nil
	}
	if s.Group == "" {
		return v050, nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	conn, resp, err := connect(ctx, m.from, addr, request{Verb: verbCall, ID: s.Group})
	if resp.Error == unknownRequest(verbCall).Error() {
		return v050, nil
	} else if err != nil {
		return 0, err
	}
	answer, err := exchange(ctx, conn, []byte(`{"receipts":0}`))
	if bytes.Contains(answer, []byte("receipts")) { // in the text of its error
		return v050, err
	}
	return v040, err
}
