package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/claim"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// ErrOtherWriter means that another uploader writes to the URL, or has written there since this store last could.
var ErrOtherWriter = errors.New("the URL has another writer")

// The advice for a refused store: for a newcomer, and for one that was the writer before.
const (
	takeoverAdvice = "Give this store a URL of its own. Only if it is to replace the other one, stop that, " +
		"and start this one once with --new-history (Options.NewHistory)"
	returnAdvice = "If that was a mistake, stop the other one, and start this one once with --new-history (Options.NewHistory). " +
		"Otherwise give this store a URL of its own"
)

// watching is the result of a round that must wait until a claim has changed or lapsed.
type watching struct {
	owner string
	left  time.Duration
}

func (w *watching) Error() string {
	return fmt.Sprintf("the upload waits up to %v, because %s has not freed the URL: it has crashed, or still writes there", w.left.Round(time.Second), w.owner)
}

// pause returns the time until the next look.
func (w *watching) pause() time.Duration { return min(max(w.left, time.Millisecond), time.Second) }

// seatOf returns what tells an uploader's place from all others, and a text for people.
func seatOf(home offsite.Home) (seat, place string) {
	host, _ := os.Hostname() // the directory alone will do
	seat = host + ":" + realPath(home.Dir)
	if home.GroupID != "" {
		return seat, "group " + home.GroupName
	}
	return seat, seat
}

func realPath(dir string) string {
	if dir == "" {
		return ""
	}
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	return dir
}

// admit makes this uploader the writer of the URL. resume compares the bucket with the log.
func (u *Uploader) admit(ctx context.Context, resume func() (*survey, error)) error {
	if err := u.identify(); err != nil {
		return err
	}
	sight, err := u.claim.Look(ctx, u.identity.ID)
	if err != nil {
		return err
	}
	if err := u.checkRival(ctx, sight); err != nil {
		return err
	}
	judged := sight.Ours || u.awaitsClaim // another listing would change nothing
	if sight.State != claim.Vacant && judged {
		return u.obstacle(sight)
	}
	found, err := resume()
	if err != nil {
		return err
	}
	if err := u.checkRight(sight, found); err != nil {
		u.refusal = err
		return err
	}
	u.awaitsClaim = sight.State != claim.Vacant
	if u.awaitsClaim {
		return u.obstacle(sight)
	}
	u.current.Store(false)
	if err := u.claim.Take(ctx); err != nil {
		return err
	}
	u.admitted = true
	u.record(&u.identity.Barred, false)
	if last := u.state.author; last.Store != "" && last.Store != u.identity.ID {
		u.logger.Warn("this store takes the URL over from another one; that is right after a disaster, but not for a copy for tests",
			"from", last.String(), "to", u.author().String())
	}
	u.reportFindings(found)
	return nil
}

// identify loads the store's identity, or gives it one. A directory that is only read and has none is known by its place.
func (u *Uploader) identify() error {
	id, err := u.store.Identity()
	if err != nil {
		return err
	}
	switch {
	case id.ID != "":
	case u.home.Inside:
		id = offsite.NewIdentity()
		if err := u.store.SaveIdentity(id); err != nil {
			return fmt.Errorf("give the store an identity: %w", err)
		}
		u.upgraded = true
	default:
		id, u.upgraded = offsite.IdentityOfPlace(u.place), true
	}
	u.identity = id
	return nil
}

func (u *Uploader) author() saved.Author { return saved.Author{Store: u.identity.ID, Place: u.place} }

// record adds the URL to a list of the identity, or removes it. After a failure, the next call tries again.
func (u *Uploader) record(urls *[]string, present bool) {
	if slices.Contains(*urls, u.name) != present {
		*urls = slices.DeleteFunc(*urls, func(url string) bool { return url == u.name })
		if present {
			*urls = append(*urls, u.name)
		}
		u.unsaved = true
	}
	if u.unsaved {
		u.unsaved = u.store.SaveIdentity(u.identity) != nil
	}
}

// takesOver reports whether the operator has asked for a takeover that has not happened yet.
func (u *Uploader) takesOver() bool { return u.opts.NewHistory && !u.admitted }

// checkRival bars a store for good once it has met another that is alive. Otherwise a copy for tests would take over during
// the original's next restart. Another run in the same directory or group uploads the same log, and is no rival.
func (u *Uploader) checkRival(ctx context.Context, sight claim.Sight) error {
	var reason string
	switch alive := sight.Renewed || sight.State == claim.Live; {
	case u.takesOver():
		return nil
	case sight.Twin:
		if !sight.Disputed {
			if err := u.claim.Dispute(ctx); err != nil {
				return err
			}
		}
		reason = "a clone of this store has run at the same time, and both have stopped uploading"
	case alive && sight.Moved:
		reason = "a copy of this store's directory uploads there as " + sight.Owner()
	case alive && !sight.Ours:
		reason = sight.Owner() + " uploads there"
	case slices.Contains(u.identity.Barred, u.name):
		reason = "this store has met another one's upload there"
	default:
		return nil
	}
	u.record(&u.identity.Barred, true)
	u.refusal = fmt.Errorf("%w: %s. %s", ErrOtherWriter, reason, takeoverAdvice)
	return u.refusal
}

// checkRight refuses a store that would hide a newer upload of another one. The first case that fits decides.
func (u *Uploader) checkRight(sight claim.Sight, found *survey) error {
	newest := history.Newest(found.listing.States)
	lastHolder := saved.Author{Store: sight.Store, Place: sight.Place}
	author := cmp.Or(u.state.author, lastHolder) // the state may be unreadable
	own := author.Store == u.identity.ID
	reason, advice := "", takeoverAdvice
	switch {
	case u.takesOver(), sight.Ours, len(found.listing.States) == 0:
		return nil
	case own && sight.Moved && found.forked:
		reason = "a copy of this store's directory has uploaded records that this one lacks, as " + author.String()
	case own, newest.Time <= u.identity.RestoredAt:
		return nil
	case author.Store != "" && slices.Contains(u.identity.Uploaded, u.name):
		reason, advice = author.String()+" has taken over from this store", returnAdvice
	case u.identity.RestoredAt > 0:
		reason = describe(author) + " has uploaded since this store was restored"
	case author.Store == "": // v0.4.0 knew no identities
		return nil
	case found.forked:
		reason = author.String() + " has uploaded records that this store lacks"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s, last at %s. %s", ErrOtherWriter, reason, history.TimeText(newest.Time), advice)
}

func describe(a saved.Author) string {
	if a.Store == "" {
		return "another store"
	}
	return a.String()
}

// obstacle explains a claim that is not vacant. Each later round looks at it again.
func (u *Uploader) obstacle(sight claim.Sight) error {
	switch {
	case sight.State == claim.Watched:
		return &watching{sight.Owner(), sight.Left}
	case sight.Ours:
		return fmt.Errorf("%w: another run uploads this store already, as %s; stop one of the two", ErrOtherWriter, sight.Owner())
	}
	return fmt.Errorf("%w: %s uploads there; --new-history (Options.NewHistory) takes over once that one has stopped", ErrOtherWriter, sight.Owner())
}

// keepClaim renews the claim until ctx ends, also while a round is busy with one large object. A round reports its failures.
func (u *Uploader) keepClaim(ctx context.Context) {
	for ctx.Err() == nil {
		next, _ := u.claim.Renew(ctx)
		wait.For(ctx, next)
	}
}
