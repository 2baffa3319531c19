package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/history"
)

// An audit lists the whole bucket. It is due after a number of intervals for each page of that listing, and at least hourly.
const (
	intervalsPerPage = 60
	objectsPerPage   = 1000
	maxAuditPause    = time.Hour
)

var errLost = errors.New("the bucket has lost objects of the backup; check its lifecycle rules")

// audit returns errLost if the bucket lacks an object that a restore of the present needs. The upload then starts again, and so
// sends what is missing.
func (u *Uploader) audit(ctx context.Context) error {
	s, err := u.log.survey(ctx)
	if err != nil {
		return err
	}
	reachesEnd := slices.ContainsFunc(s.linked(true), func(p history.Pack) bool { return spanOf(p.Name).to == s.at })
	hasLog := reachesEnd || s.at.offset <= s.start
	if !hasLog || !u.state.isStored(s.listing) {
		return errLost
	}
	if err := s.findLosses(ctx); err != nil {
		return err
	}
	u.reportFindings(s)
	return nil
}

// reportFindings tells what a survey has found, and sets the time of the next audit.
func (u *Uploader) reportFindings(s *survey) {
	l := s.listing
	recorded := slices.Contains(u.identity.Uploaded, u.name)
	recordedByOlderRelease := u.upgraded && slices.Contains(u.home.Recorded, u.name) && s.end > s.start
	if len(l.States) == 0 && (recorded || recordedByOlderRelease) {
		s.notices = append(s.notices, fmt.Sprintf("the URL has lost the backup of this store, with all earlier moments; the log goes up "+
			"again from offset %d. Unless you have deleted that backup, check the URL, the mount and the lifecycle rules", s.start))
	}
	for _, text := range s.notices {
		u.reportNotice(text)
	}
	u.reportLoss(s.loss)

	pages := 1 + (len(l.Packs)+len(l.States)+len(l.Files))/objectsPerPage
	perPage := intervalsPerPage * min(u.opts.Interval, maxAuditPause)
	u.auditAt = time.Now().Add(min(time.Duration(pages)*perPage, maxAuditPause))
}

// findLosses looks for packs before the log's start that are missing, although a state needs them. The store cannot send those again.
// No state needs what pruning has deleted, or what retention has deleted before its upload.
func (s *survey) findLosses(ctx context.Context) error {
	for _, hole := range holesBefore(s.listing.Packs, s.start) {
		states := s.listing.States
		first := slices.IndexFunc(states, func(o history.Object) bool { return o.To > hole.From })
		if first < 0 {
			break
		}
		state, err := s.listing.State(ctx, states[first])
		if history.Unreadable(err) { // it may just have been pruned; verify judges states
			continue
		} else if err != nil {
			return err
		}
		from, to := max(hole.From, state.LogStart), hole.To
		if from < min(to, state.LogEnd) {
			s.loss = fmt.Sprintf("the bucket has lost the log from offset %d to %d, which the store no longer has, so earlier moments "+
				"cannot be restored; check its lifecycle rules. `backup list` shows what is left, and `backup prune` gives those moments up", from, to)
		}
	}
	return nil
}

// holesBefore returns the ranges before a physical offset that no pack covers.
func holesBefore(packs []history.Pack, end int64) (holes []history.Span) {
	packs = slices.SortedFunc(slices.Values(packs), func(a, b history.Pack) int { return cmp.Compare(a.From, b.From) })
	var covered int64
	for _, p := range packs {
		if covered < min(p.From, end) {
			holes = append(holes, history.Span{From: covered, To: min(p.From, end)})
		}
		covered = max(covered, p.To)
	}
	if covered < end {
		holes = append(holes, history.Span{From: covered, To: end})
	}
	return holes
}
