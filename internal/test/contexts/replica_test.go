package contexts_test

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
)

var replicaRows = []row{
	{"rocketstore.Store.AppendRaw", waits, inShop(func(s *shop) trial {
		replica := openShop(s.t, holdDelayed)
		feed := func(ctx context.Context) error {
			return s.ReadRaw(0, int(s.end()), func(b []byte) error { return replica.AppendRaw(ctx, 0, b) })
		}
		return does(feed, replica.has("T", "a b c"))
	})},
	{"rocketstore.Store.DropQueue", refuses, inShop(func(s *shop) trial {
		return does(func(ctx context.Context) error { return s.DropQueue(ctx, "T", 0, s.end()) }, s.has("T", ""))
	}, holdDelayed)},
	{"rocketstore.OpenStateMachine", refuses, inShop(func(s *shop) trial {
		s.must(s.Abandon())
		return reads(func(ctx context.Context) (bool, error) {
			machine, err := rocketstore.OpenStateMachine(ctx, "", &s.opts, new(deafGroup))
			if err != nil {
				return false, err
			}
			s.Store = machine.Store()
			return true, nil
		})
	})},
	{"rocketstore.StateMachine.Restore", refuses, inShop(func(s *shop) trial {
		machine, _ := s.becomeMember()
		state := s.State()
		state.Offsets = []rocketstore.ConsumerProgress{{Topic: "T", Group: "g", Offset: 2}}
		return does(func(ctx context.Context) error { return machine.Restore(ctx, state) }, func() bool { return s.Cursor("T", "g", 0).Offset() == 2 })
	})},
	{"rocketstore.StateMachine.Expire", refuses, inShop(func(s *shop) trial {
		s.fillSegments()
		machine, _ := s.becomeMember()
		return does(func(ctx context.Context) error { return machine.Expire(ctx, segmentSize) }, s.has("T", ""))
	})},
	{"rocketstore.StateMachine.Lead", ends, inShop(func(s *shop) trial {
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
func (s *shop) becomeMember() (*rocketstore.StateMachine, *deafGroup) {
	s.close()
	group := new(deafGroup)
	machine, err := rocketstore.OpenStateMachine(s.t.Context(), "", &s.opts, group)
	s.must(err)
	s.Store = machine.Store()
	s.must(machine.Restore(s.t.Context(), s.State()))
	return machine, group
}

// deafGroup is a [rocketstore.Replicator] that agrees on nothing.
type deafGroup struct{ asked atomic.Bool }

func (g *deafGroup) Append(*rocketstore.Change) error {
	g.asked.Store(true)
	return errors.ErrUnsupported
}

func (g *deafGroup) SaveTable(config.Table) error { return errors.ErrUnsupported }
func (g *deafGroup) Expire(int64) error           { return errors.ErrUnsupported }
