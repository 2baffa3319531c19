package consensus

import (
	"fmt"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Each member must store every agreed entry, and one that cannot write stops. So the leader refuses records before that
// happens to a majority. A member is short of disk above RefuseRatio, or without room for a segment and four of raft's files
// ([Member.isShort]). While a member is short, puts are refused unless a majority has room ([Term.checkRoom]). All members
// delete the same segments, so retention goes by the fullest one ([Member.fullestDisk]).

// ownDisk returns how full the disk of the member's log is.
func (m *Member) ownDisk() (mappedfile.Usage, error) {
	if usage := m.opts.Store.Retention.Usage; usage != nil {
		return usage()
	}
	if machine := m.store.Load(); machine != nil {
		return machine.MeasureDisk()
	}
	return mappedfile.Usage{}, nil
}

// isShort reports whether a disk is above the limit, or lacks room for one more segment and for raft's log.
func (m *Member) isShort(u mappedfile.Usage, l *Layout) bool {
	limit := m.opts.Store.Retention.RefuseRatio
	if s := m.Store(); s != nil {
		limit = s.Retention().RefuseRatio
	}
	aboveLimit := limit > 0 && u.Ratio() > limit
	needed := l.SegmentSize + 4*l.raftSegmentSize()
	return aboveLimit || u.Total-u.Used < needed
}

// fullestDisk returns the disk that retention goes by. Segments that a member is about to delete count as free.
func (m *Member) fullestDisk() (mappedfile.Usage, error) {
	fullest, err := m.ownDisk()
	t := m.term.Load()
	if t == nil {
		return fullest, err
	}
	start := m.current().Start
	for addr, s := range t.lastReports() {
		u := mappedfile.Usage{Used: s.DiskUsed - max(0, min(start, s.LogEnd)-s.LogStart), Total: s.DiskTotal}
		if addr == m.opts.Self || u.Total <= 0 {
			continue
		}
		if err != nil || u.Ratio() > fullest.Ratio() {
			fullest, err = u, nil
		}
	}
	return fullest, err
}

// spending counts the bytes that a group without room has taken since the log last began at another offset.
type spending struct {
	sync.Mutex
	start, bytes int64
}

// affords reports whether a group without room takes a change all the same. Pending work, such as deliveries, may fill half
// a segment for each deletion, because a member counts as short while it still has about one.
func (t *Term) affords(c *assembly.Change) bool {
	now, segment := t.member.current(), t.member.Status().Layout.SegmentSize
	t.spent.Lock()
	defer t.spent.Unlock()
	if t.spent.start != now.Start {
		t.spent.start, t.spent.bytes = now.Start, 0
	}
	bytes := t.spent.bytes + int64(len(c.Records))
	if !c.Owed || bytes > segment/2 {
		return false
	}
	t.spent.bytes = bytes
	return true
}

// checkRoom refuses records while every majority would include a member that is short of disk.
func (t *Term) checkRoom(reports map[string]Status) {
	voters, roomy := t.member.voters(), 0
	var short []string
	for _, v := range voters {
		if s, ok := reports[hostPort(v.Address)]; s.Short {
			short = append(short, s.Addr)
		} else if ok {
			roomy++
		}
	}
	log := t.member.opts.Logger
	if len(short) == 0 || 2*roomy > len(voters) {
		if t.noRoom.Swap(nil) != nil {
			t.spent.Lock()
			t.spent.bytes = 0
			t.spent.Unlock()
			log.Info("the group has room; puts are accepted again")
		}
		return
	}
	err := fmt.Errorf("too little disk space on %s: %w", strings.Join(short, " and "), rocketstore.ErrDiskFull)
	if t.noRoom.Swap(&err) == nil {
		log.Error("puts are refused", "err", err)
	}
}
