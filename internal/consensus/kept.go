package consensus

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// # Kept files
//
// Only the leader runs the passes of retention. It commits its list of kept files, and then proposes an entry with the boundary
// and the checksum of that list. Each other member fetches a list with the agreed checksum, and the files that it lacks, from any
// member. Only then does it delete its segments. New members, late ones and those with a damaged file fetch in the same way.
//
// # Invariants
//
//   - A member takes a list only after it has applied the entry with its checksum. So its log has all that the author had seen.
//   - A member deletes only what both its own list and the agreed boundary cover. So it stays whole without any other member.
//   - A member that is not whole ([Member.lacksKept]) gets no vote, does not lead, and answers reads before its log with ErrNotMended.
//     That follows from its list, its log and the state, so no crash can lose a mark.
//   - A leader takes no list. If its own is not the agreed one, it runs a pass up to the agreed boundary and proposes the result.
//
// Say that all logs start at 100, with list L. A commits list M for the boundary 300. If A is deposed before its entry, it fetches
// L again; its log is still there. If A dies after the entry, B and C cannot get M, and keep L and their segments. B is elected,
// makes list N for 300, and proposes it. C fetches N, and so does A when it returns.
//
// An empty list leaves no file, and so no boundary. The leader therefore proposes that one before it commits it.
//
// Each member could run the pass itself, with the runs from the entry. But new and late members would still have to fetch.

// verbKept is followed by the protocol of statesync.SendKept.
const verbKept = "kept"

// keptAdvice is [Status].Waiting of a member that lacks kept files.
const keptAdvice = "the group's kept files; start a member that has them, or use `storectl members recover` if none is left"

// keptList identifies a list of kept files. It is zero if nothing is kept, so the previous release never sees it.
type keptList struct {
	Sum    uint64 `json:"sum"`    // kept.List.SharedSum
	Oldest int64  `json:"oldest"` // no kept record lies before this physical offset
}

func keptListOf(list *kept.List) keptList {
	if list.IsEmpty() {
		return keptList{}
	}
	return keptList{list.SharedSum(), list.Files[0].From}
}

// Agreed implements assembly.KeptGroup.
func (r replicator) Agreed() (start int64, sum uint64) {
	agreed := r.member.current()
	return agreed.Start, agreed.Kept.Sum
}

// LacksKept implements assembly.KeptGroup.
func (r replicator) LacksKept() bool { return r.member.lacksKept() }

// MayRepairKept implements assembly.KeptGroup.
func (r replicator) MayRepairKept(file string) bool {
	hopeful, _ := r.member.peerRepairs.kept.LoadOrStore(file, r.member.peerRepairs.online)
	return hopeful.(bool)
}

// lacksKept reports whether live records may lie before the log that the member's list does not name. Such a list may also name
// timers and jobs that have ended in the part of the log which the member has missed.
func (m *Member) lacksKept() bool {
	store := m.store.Load()
	if store == nil {
		return false
	}
	start, _ := store.Bounds() // first, because the list changes before the log does
	list := store.Kept().List()
	m.mu.Lock()
	agreed := m.state.Kept
	if m.copying > 0 {
		agreed = m.nextKept
	}
	m.mu.Unlock()
	allInLog := list.IsEmpty() && start <= agreed.Oldest
	return start > list.Boundary && !allInLog && list.SharedSum() != agreed.Sum
}

// yieldForKept passes the lead to a member that lacks nothing. Raft's own choice might pass it between two that do.
func (m *Member) yieldForKept() {
	answers := m.survey(m.ctx, hostPorts(m.voters()))
	for _, v := range m.voters() {
		if s := answers[hostPort(v.Address)]; s.canVote() && s.Waiting == "" {
			_ = m.raft.Load().LeadershipTransferToServer(v.ID, v.Address).Error() // the next attempt at a term tries again
			break
		}
	}
	wait.For(m.ctx, m.opts.ElectionTimeout)
}

// followKept brings the member's list to the agreed one, and repairs its files.
func (m *Member) followKept() {
	for pause := m.tick(); wait.For(m.ctx, pause); {
		store, agreed := m.store.Load(), m.current()
		start, _ := store.Bounds()
		var err error
		switch t := m.term.Load(); {
		case keptListOf(store.Kept().List()) == agreed.Kept, start > agreed.Start: // in the second case, later entries are still to come
		case t == nil:
			err = m.fetchKept(store)
		case t.serving.Load():
			err = store.ProposeKept(m.ctx)
		}
		if err == nil || m.term.Load() != nil { // a follower's damaged file may be one that the others have replaced
			err = errors.Join(err, m.repairKept(store)) // a pass may have failed because of the damage
		}
		if err == nil || m.ctx.Err() != nil {
			pause = m.tick()
			continue
		}
		if pause >= m.opts.ElectionTimeout { // the first attempts often meet a source that is one list ahead
			m.opts.Logger.Warn("the kept files are not those of the group; will retry", "err", err)
		}
		pause = min(2*pause, maxKeptPause*m.opts.ElectionTimeout)
	}
}

// maxKeptPause limits the pause after failures, in election timeouts.
const maxKeptPause = 8

var errOtherList = errors.New("it has another list")

// fetchKept takes the agreed list. If no member has a sound copy of a file, one that lacks the list takes a damaged copy.
func (m *Member) fetchKept(store *assembly.Store) error {
	if agreed := m.current(); agreed.Kept == (keptList{}) {
		return store.AdoptKept(m.ctx, kept.NewList(agreed.Start, nil, nil), agreed.Start)
	}
	asIs := false
	fetch := func(offer *statesync.KeptOffer) error {
		agreed := m.current()
		if offer.SharedSum() != agreed.Kept.Sum {
			return errOtherList
		}
		offer.AsIs = asIs
		return store.FetchKept(m.ctx, offer, agreed.Start)
	}
	final, err := m.askForKept(fetch)
	if final && errors.Is(err, mappedfile.ErrCorrupt) && m.lacksKept() {
		asIs = true
		_, err = m.askForKept(fetch)
	}
	return err
}

// repairKept replaces the files in which a read has met damage. If no member has a sound copy, readers get that damage.
func (m *Member) repairKept(store *assembly.Store) (failure error) {
	for name, hopeful := range m.peerRepairs.kept.Range {
		files := store.Kept().List().Files
		i := slices.IndexFunc(files, func(f kept.File) bool { return f.Name() == name })
		if i < 0 {
			m.peerRepairs.kept.Delete(name)
		}
		if i < 0 || !hopeful.(bool) {
			continue
		}
		final, err := m.askForKept(func(offer *statesync.KeptOffer) error {
			twin, ok := offer.Twin(files[i])
			if !ok {
				return errOtherList
			}
			return store.RepairKept(m.ctx, offer, twin)
		})
		switch {
		case err == nil:
			m.opts.Logger.Warn("a damaged kept file was fetched from another member; check this disk", "file", name)
			m.peerRepairs.count.Add(1)
		case final:
			m.opts.Logger.Error("a kept file has damage of which no member has a sound copy", "file", name, "err", err)
			m.peerRepairs.kept.Store(name, false)
		default:
			failure = err
		}
	}
	return failure
}

// askForKept calls use with the offer of one member after another, until a call succeeds. A failure is final if each member
// has answered, and has another list or a damaged file.
func (m *Member) askForKept(use func(*statesync.KeptOffer) error) (final bool, _ error) {
	p := m.findCopies(m.current().Peers, 0)
	errs := []error{errors.New("no member has sent them"), p.unheard}
	final = p.unheard == nil
	for _, s := range p.sources {
		err := statesync.AskKept(m.source(&s, request{Verb: verbKept}), use)
		if err == nil {
			return false, nil
		}
		errs = append(errs, fmt.Errorf("member %s: %w", s.Addr, err))
		final = final && (errors.Is(err, errOtherList) || errors.Is(err, mappedfile.ErrCorrupt))
	}
	return final, errors.Join(errs...)
}

// scrubKept looks for damage in the kept files, at the pace of scrub.
func (m *Member) scrubKept() {
	for rest := scrubAfter; wait.For(m.ctx, time.Duration(rest)*m.opts.ElectionTimeout); rest = scrubRest {
		m.store.Load().Kept().Absent() // it finds missing files at once, and passes them to MayRepairKept
		for _, f := range m.store.Load().Kept().List().Files {
			shelf := m.store.Load().Kept()
			if err := shelf.Verify(f); errors.Is(err, mappedfile.ErrCorrupt) && shelf.List().Has(f) {
				m.peerRepairs.kept.Store(f.Name(), true)
			}
			if !wait.For(m.ctx, time.Duration(f.Size())*(time.Second/scrubRate)) {
				return
			}
		}
	}
}

// dropDamagedList replaces an unreadable list of a closed store by an empty one, if other members can send theirs.
func (m *Member) dropDamagedList(fsys mappedfile.FS) error {
	if _, err := kept.ReadList(fsys); !m.peerRepairs.online || len(m.opts.Peers) < 2 || !errors.Is(err, mappedfile.ErrCorrupt) {
		return nil
	}
	return safefile.Replace(fsys, layout.KeptList, kept.NewList(0, nil, nil).Encode(), filePerm)
}
