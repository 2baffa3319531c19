package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// version names a change of the rules. Its JSON is the file layout.RulesVersion.
type version struct {
	Group string `json:"group"`
	Term  uint64 `json:"term"`  // of the leader that made it
	Count uint64 `json:"count"` // of all changes up to it
}

func (v version) after(w version) bool {
	return v.Term > w.Term || v.Term == w.Term && v.Count > w.Count
}

func (l *Link) versionFile() string { return filepath.Join(l.opts.Dir, layout.RulesVersion) }

// loadVersion reads the version once the member has a group. Without a sound file, the rules of any other member are as new.
// The caller holds mu.
func (l *Link) loadVersion() {
	group := l.opts.Status().Group
	if group == l.version.Group {
		return
	}
	text, err := safefile.ReadFile(l.versionFile(), 1<<10)
	if err != nil || json.Unmarshal(text, &l.version) != nil || l.version.Group != group {
		l.version = version{Group: group}
	}
	l.saved = l.version
}

// save writes the rules before their version, so a member that crashes in between takes them again. The caller holds mu.
func (l *Link) save() error {
	if err := l.opts.Rules.Save(); err != nil || l.saved == l.version {
		return err
	}
	text, _ := json.Marshal(l.version) // plain data cannot fail
	if err := safefile.WriteFile(l.versionFile(), text, 0o640); err != nil {
		return err
	}
	l.saved = l.version
	return nil
}

// trade takes newer rules from a letter, and returns the letter for the other side, even with an error.
func (l *Link) trade(in *letter, protected bool) (out letter, err error) {
	if l.opts.Rules == nil {
		return out, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadVersion()
	shares := protected && in.Version.Group == l.version.Group
	if shares && in.Rules != nil && in.Version.after(l.version) {
		if err = l.opts.Rules.Adopt(in.Rules); err == nil {
			l.version, l.receipts = in.Version, in.Receipts
			l.opts.Logger.Info("access rules taken from another member", "change", l.version.Count)
		}
	}
	text, fingerprint := l.opts.Rules.Content()
	out.Version, out.Fingerprint = l.version, fingerprint
	if shares && l.version.after(in.Version) {
		out.Rules, out.Receipts = text, l.receipts
	}
	return out, cmp.Or(err, l.save()) // a failed Adopt has left the version unchanged
}

// own returns the version and the fingerprint of the rules, and why they are not saved.
func (l *Link) own() (letter, error) { return l.trade(new(letter), false) }

// exchange leaves the newer rules on both sides, and returns the other member's last answer.
func (l *Link) exchange(ctx context.Context, addr string) (letter, error) {
	protected := l.opts.Status().Protection == consensus.ProtectionOn // then it opens no other connections
	own, _ := l.own()                                                 // compare reports the failures of this member
	theirs, err := l.ask(ctx, addr, &letter{Version: own.Version})
	if err != nil {
		return theirs, err
	}
	if own, _ = l.trade(&theirs, protected); own.Rules == nil {
		return theirs, nil
	}
	return l.ask(ctx, addr, &own)
}

// othersNeeded returns how many voters form a majority together with the leader.
func othersNeeded(s *consensus.Status) (n int) {
	for _, p := range s.Peers {
		if p.Voter {
			n++
		}
	}
	return n / 2
}

// CatchUp gives a new leader every change of the rules that has succeeded. It fails only when ctx ends.
func (l *Link) CatchUp(ctx context.Context) error {
	for !l.meetsMajority(ctx) {
		if !wait.For(ctx, time.Second/10) {
			return ctx.Err()
		}
	}
	return nil
}

func (l *Link) meetsMajority(ctx context.Context) bool {
	s := l.opts.Status()
	needed := othersNeeded(&s)
	if l.opts.Rules == nil || needed == 0 {
		return true
	}
	for r := range callOthers(ctx, &s, backgroundTime, l.exchange) {
		if l.confirms(r) {
			needed--
			if needed == 0 {
				return true
			}
		}
	}
	return false
}

// confirms reports whether a reply comes from a voter that has no newer rules than this member.
func (l *Link) confirms(r *reply) bool {
	own, _ := l.own() // compare reports the failures of this member
	newer := r.Version.Group == own.Version.Group && r.Version.after(own.Version)
	return r.Voter && r.err == nil && !newer
}

// lease is how long a follower trusts its rules after a majority has confirmed them. One comparison may take backgroundTime.
const lease = 3 * backgroundTime

// Current reports whether a follower may serve clients. One that was down or is cut off may still have a deleted account.
func (l *Link) Current() bool {
	confirmed := l.confirmed.Load()
	return l.opts.Rules == nil || confirmed != nil && time.Since(*confirmed) < lease
}

// Term is a [consensus.Term].
type Term interface {
	Number() uint64
	Verify() error
}

var errSwitching = errors.New("the change could not reach all members, because the group's port is not protected yet: " +
	"restart the others with the same haSecretFile or haTLSDir, or remove them")

// ChangeRules lets edit change the leader's rules, and passes them on with a receipt for e. The warning says if members lack them.
func (l *Link) ChangeRules(ctx context.Context, t Term, e Edit, edit func() error) (warning string, err error) {
	l.editing.Lock()
	defer l.editing.Unlock()
	s := l.opts.Status()
	if s.Protection != consensus.ProtectionOn {
		return "", errSwitching
	}
	if err := t.Verify(); err != nil {
		return "", err
	}
	v, err := l.advance(t.Number(), e, edit)
	if err != nil {
		return "", err
	}
	lacking, held := l.spread(ctx, &s, v)
	switch err := t.Verify(); { // a later leader may have caught up too soon
	case err != nil:
		return "", fmt.Errorf("the outcome is unknown: look at the rules of the next leader: %w", err)
	case !held:
		return "", fmt.Errorf("the change is in force here, but a failover may undo it until it is saved on %s", lacking)
	case lacking != "":
		return l.warn("the change is not yet saved on " + lacking), nil
	}
	return "", nil
}

// advance runs an edit, and gives the rules their next version.
func (l *Link) advance(term uint64, e Edit, edit func() error) (version, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadVersion()
	if l.version.Term > term {
		return version{}, consensus.ErrNotLeader
	}
	if err := edit(); err != nil {
		return version{}, err
	}
	l.addReceipt(e)
	l.version.Term, l.version.Count = term, l.version.Count+1
	return l.version, l.save()
}

// spread offers a version to the others. It names those that have not saved it, and reports whether a majority has.
func (l *Link) spread(ctx context.Context, s *consensus.Status, v version) (lacking string, held bool) {
	var names []string
	needed := othersNeeded(s)
	for r := range callOthers(ctx, s, changeTime, l.exchange) {
		switch err := r.failure(); {
		case err != nil:
			names = append(names, fmt.Sprintf("%s (%v)", r.Addr, err))
		case r.Version != v:
			names = append(names, r.Addr+" (check its aclEnable)")
		case r.Voter:
			needed--
		}
	}
	return strings.Join(names, " and "), needed <= 0
}
