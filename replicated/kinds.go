package replicated

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/replicated/internal/raftdir"
)

// The first release with groups passes over the fields of an edit that it does not know, and would diverge. So each later
// feature that members must apply alike names its kind in [edit.Kind]:
//
//   - A leader refuses the first change of a kind until every member has said that it knows the kind. For a silent
//     member its last answer counts, if the members that answer are a majority.
//   - From then on, such entries and all snapshots have formatWithKinds. A member that goes back to an older release
//     stops there.

// knownKinds returns the kinds that this release can apply, oldest first. A member that knows one knows the earlier ones.
// The changes of the first release have no kind.
func knownKinds() []string {
	return []string{kindBatches, kindTimers, kindCatalog, kindCompaction, kindLight}
}

// kindTimers is the kind of timers and of the records of work queues. A leader that did not know them would deliver nothing.
const kindTimers = "timers and work queues"

// kindOf returns the newest kind in a change, which may be nil, and reports whether the change is an atomic batch.
func kindOf(c *assembly.Change) (kind string, batch bool) {
	if c == nil {
		return "", false
	}
	from := 0
	for _, to := range c.Ends {
		switch r, err := commitlog.Decode(c.Records[from:to]); {
		case err != nil || !bytes.HasPrefix(r.Topic, []byte(names.SystemPrefix)):
		case string(r.Topic) == names.BatchTopic:
			kind, batch = cmp.Or(kind, kindBatches), true
		case string(r.Topic) == names.CatalogTopic:
			kind = kindCatalog
		case names.OfTimers(string(r.Topic)) && kind != kindCatalog:
			kind = kindTimers
		}
		from = to
	}
	if namesLightQueues(c) {
		kind = kindLight
	}
	return kind, batch
}

// withKind returns e, which may be nil, with a kind that is new to the group. Later changes of the kind need no edit, so
// they can share an entry.
func (t *Term) withKind(e *edit, kind string) *edit {
	if kind == "" || slices.Contains(t.member.current().Kinds, kind) {
		return e
	}
	if e == nil {
		e = new(edit)
	}
	e.Kind = kind
	return e
}

// EnableTimers counts as the group's first use of timers and work queues. Releases without those features cannot be members
// afterwards.
func (t *Term) EnableTimers() error {
	if e := t.withKind(nil, kindTimers); e != nil {
		return t.proposer.propose(nil, e)
	}
	return nil
}

// useKind records that the group has used a kind.
func (s *state) useKind(kind string) {
	if i := slices.Index(knownKinds(), kind); i > 0 {
		s.useKind(knownKinds()[i-1])
	}
	if kind != "" && !slices.Contains(s.Kinds, kind) {
		s.Format, s.Kinds = formatWithKinds, append(slices.Clip(s.Kinds), kind)
	}
}

// checkKind returns an error unless this member can apply the changes of some kinds.
func (m *Member) checkKind(kinds ...string) error {
	for _, kind := range kinds {
		if kind != "" && !slices.Contains(m.opts.kinds, kind) {
			return fmt.Errorf("unknown kind of change %q: %w", kind, raftdir.ErrNewer)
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
	old := slices.DeleteFunc(slices.Clone(s.Peers), func(addr string) bool {
		if report, answered := reports[addr]; answered {
			return slices.Contains(report.Kinds, e.Kind)
		}
		// If it was downgraded since, it stops at this entry. The others must be able to go on without it.
		return 2*len(reports) > len(s.Peers) && slices.Contains(t.member.recordedKinds(addr), e.Kind)
	})
	if len(old) > 0 {
		return fmt.Errorf("%w: the group cannot use %q until every member knows it; upgrade, start or remove %s",
			errors.ErrUnsupported, e.Kind, strings.Join(old, " and "))
	}
	return nil
}

// kindsTable, followed by a member's address, names the table of the kinds that the member last reported, one on each line.
// Every release carries an unknown table in its state, so this record needs no kind itself.
const kindsTable = "kinds of "

func (m *Member) recordedKinds(addr string) []string {
	return strings.Split(string(m.Table(kindsTable+addr)), "\n")
}

// recordKinds lets later leaders know what the members have reported. It forgets removed members. The caller holds changing.
func (t *Term) recordKinds() error {
	m, changed := t.member, map[string][]byte{}
	m.mu.Lock()
	for name, text := range m.state.Tables {
		if addr, ok := strings.CutPrefix(name, kindsTable); ok && len(text) > 0 && !slices.Contains(m.state.Peers, addr) {
			changed[name] = nil
		}
	}
	for addr, report := range t.lastReports() {
		if text := strings.Join(report.Kinds, "\n"); text != string(m.state.Tables[kindsTable+addr]) {
			changed[kindsTable+addr] = []byte(text)
		}
	}
	m.mu.Unlock()
	if len(changed) == 0 {
		return nil
	}
	return t.proposer.propose(nil, &edit{Tables: changed})
}
