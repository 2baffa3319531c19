package replicated

import (
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

func TestANewKindOfChangeWaitsForEveryMember(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, func(i int, o *Options) {
		if i < 2 {
			o.kinds = []string{"colours"}
		}
	})
	change := func(t *Term) error { return t.proposer.propose(nil, &edit{Kind: "colours"}) }
	err := g.try(change)
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, `"colours"`)
	require.ErrorContains(t, err, g.opts[2].Self)
	g.put("T", 1)

	g.kill(2)
	require.ErrorIs(t, g.try(change), errors.ErrUnsupported, "the silent member was an old one")
	g.opts[2].kinds = g.opts[0].kinds
	g.start(2)
	g.await("the change", func() bool { return g.try(change) == nil })
	g.requireEqual(0, 1, 2)

	g.kill(2)
	require.NoError(t, g.try(change), "a kind in use needs only a majority")
	g.opts[2].kinds = nil
	g.start(2)
	require.ErrorContains(t, g.failure(2), `unknown kind of change "colours"`)
}

func TestAFirstUseGoesByTheLastAnswerOfASilentMember(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	restart := func(kinds []string) {
		g.kill(2)
		g.opts[2].kinds = kinds
		g.start(2)
		g.awaitVoters(2)
		g.await("the record", func() bool { return slices.Equal(kinds, g.members[0].recordedKinds(g.opts[2].Self)) })
	}
	restart([]string{kindBatches}) // the record has not ended the way back
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
	require.Empty(t, g.members[2].current().Kinds)
	g.kill(2)
	require.ErrorIs(t, g.try((*Term).EnableTimers), errors.ErrUnsupported)

	restart(knownKinds())
	g.kill(0, 1, 2)
	g.start(0, 1) // no running member has ever met the third
	g.await("the first use", func() bool { return g.try((*Term).EnableTimers) == nil })
	g.start(2)
	g.awaitVoters(2)
	g.requireEqual(0, 1, 2)
}

func TestOnlyChangesWithAKindStopTheFirstRelease(t *testing.T) {
	s := newState()
	for i, e := range []*edit{{Start: 1}, {Kind: "colours"}} {
		s.edit(e)
		require.Equal(t, i+1, s.Format)
		require.EqualValues(t, i+1, (&entry{edit: e}).encode()[4])
	}
}

func TestAnUnknownFieldOfAnEditIsRefusedByName(t *testing.T) {
	b := append(new(entry).encode(), `{"colour":"red"}`...)
	binary.BigEndian.PutUint32(b, checksum(b[4:]))
	_, err := decodeEntry(b)
	require.ErrorContains(t, err, `"colour"`)
}

// A new field needs the tag kind:"NAME", and its edits must name that kind.
func TestEachNewFieldOfAnEditHasAKind(t *testing.T) {
	var without []string
	for field := range reflect.TypeFor[edit]().Fields() {
		if kind, ok := field.Tag.Lookup("kind"); ok {
			require.Contains(t, knownKinds(), kind)
		} else {
			without = append(without, field.Name)
		}
	}
	require.Equal(t, []string{"Kind", "Delay", "Offsets", "Dropped", "Tables", "Start", "Peers"}, without)
}
