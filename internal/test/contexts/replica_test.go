package contexts_test

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
)

var replicaRows = []row{
	{"assembly.Store.AppendRaw", waits, inShop(func(s *shop) trial {
		replica := openShop(s.t, holdDelayed)
		feed := func(ctx context.Context) error {
			return s.ReadRaw(0, int(s.end()), func(b []byte) error { return (*assembly.Store)(replica.Store).AppendRaw(ctx, 0, b) })
		}
		return does(feed, replica.has("T", "a b c"))
	})},
	{"assembly.Store.DropQueue", refuses, inShop(func(s *shop) trial {
		return does(func(ctx context.Context) error { return (*assembly.Store)(s.Store).DropQueue(ctx, "T", 0, s.end()) }, s.has("T", ""))
	}, holdDelayed)},
	{"rocketstore.OpenContext for a member", refuses, inShop(func(s *shop) trial {
		s.must(s.Abandon())
		return reads(func(ctx context.Context) (bool, error) {
			machine, err := grouptest.Open(ctx, "", &s.opts, new(deafGroup))
			if err != nil {
				return false, err
			}
			s.Store = (*rocketstore.Store)(machine)
			return true, nil
		})
	})},
	{"assembly.Store.Restore", refuses, inShop(func(s *shop) trial {
		machine, _ := s.becomeMember()
		state := (*assembly.Store)(s.Store).State()
		state.Offsets = []progress.Offset{{Topic: "T", Group: "g", Offset: 2}}
		return does(func(ctx context.Context) error { return machine.Restore(ctx, state) }, func() bool { return s.Cursor("T", "g", 0).Offset() == 2 })
	})},
	{"assembly.Store.ExpireAgreed", refuses, inShop(func(s *shop) trial {
		s.fillSegments()
		machine, _ := s.becomeMember()
		return does(func(ctx context.Context) error { return machine.ExpireAgreed(ctx, segmentSize) }, s.has("T", ""))
	})},
	{"assembly.Store.Lead", ends, inShop(func(s *shop) trial {
		m := newMessage("T", "d")
		m.SetDeliverAt(time.Now().Add(time.Second))
		s.put(m)
		machine, group := s.becomeMember()
		time.Sleep(2 * time.Second)
		lead := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			machine.Lead(ctx)
			return nil
		}
		return does(lead, group.asked.Load) // a leader delivers the timer
	})},
}

// becomeMember opens the store again as a state machine.
func (s *shop) becomeMember() (*assembly.Store, *deafGroup) {
	s.close()
	group := new(deafGroup)
	machine, err := grouptest.Open(s.t.Context(), "", &s.opts, group)
	s.must(err)
	s.Store = (*rocketstore.Store)(machine)
	s.must(machine.Restore(s.t.Context(), (*assembly.Store)(s.Store).State()))
	return machine, group
}

// deafGroup is a [rocketstore.Replicator] that agrees on nothing.
type deafGroup struct {
	grouptest.SharesOnlyTheLog
	asked atomic.Bool
}

func (g *deafGroup) Append(context.Context, *assembly.Change) error {
	g.asked.Store(true)
	return errors.ErrUnsupported
}

func (g *deafGroup) SaveTable(config.Table) error   { return errors.ErrUnsupported }
func (g *deafGroup) Expire(int64, *kept.List) error { return errors.ErrUnsupported }
