package replicated

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The first release with groups passes over the fields of an edit that it does not know, and would diverge. So each later
// feature that members must apply alike names its kind in [edit.Kind]:
//
//   - A leader refuses the first change of a kind until every member has said that it knows the kind.
//   - From then on, such entries and all snapshots have formatWithKinds. A member that goes back to an older release
//     stops there.

// knownKinds returns the kinds that this release can apply. The changes of the first release have no kind.
func knownKinds() []string { return []string{kindBatches} }

// checkKind returns an error unless this member can apply the changes of some kinds.
func (m *Member) checkKind(kinds ...string) error {
	for _, kind := range kinds {
		if kind != "" && !slices.Contains(m.opts.kinds, kind) {
			return fmt.Errorf("unknown kind of change %q: %w", kind, errNewer)
		}
	}
	return nil
}

// admit returns an error unless all members can apply an edit, which may be nil.
func (t *Term) admit(e *edit) error {
	if e == nil || e.Kind == "" {
		return nil
	}
	s := t.member.current()
	if slices.Contains(s.Kinds, e.Kind) {
		return nil
	}
	reports := t.member.survey(t.member.ctx, s.Peers) // the last poll may date from before a downgrade
	old := slices.DeleteFunc(slices.Clone(s.Peers), func(addr string) bool { return slices.Contains(reports[addr].Kinds, e.Kind) })
	if len(old) > 0 {
		return fmt.Errorf("%w: the group cannot use %q until every member knows it; upgrade, start or remove %s",
			errors.ErrUnsupported, e.Kind, strings.Join(old, " and "))
	}
	return nil
}
