package listing_test

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

var key = pops.Key{Topic: "Orders", Name: "kitchen"}

// files is a store that has only its tables.
type files struct {
	listing.Store
	disk  *memfs.FS
	saves int
	kept  bool // the program keeps the table of groups
}

func (*files) Encoder() *change.Encoder { return &change.Encoder{Dialect: dialect.V53()} }

func (f *files) LoadTable(t config.Table) error {
	_, err := config.Load(f.disk, t)
	return err
}

func (f *files) SaveTable(t config.Table) error {
	f.saves++
	return config.Save(f.disk, t)
}

func (f *files) editGroups(_ context.Context, edit func(*config.SubscriptionGroups) bool) error {
	if f.kept {
		return errors.ErrUnsupported
	}
	t := &config.SubscriptionGroups{Line: "5.3"}
	if err := f.LoadTable(t); err != nil || !edit(t) {
		return err
	}
	return f.SaveTable(t)
}

// open returns the tables as a new process finds them.
func (f *files) open() *listing.Tables {
	tables := listing.New(f, listing.Options{FS: f.disk, Lock: new(sync.Mutex), Files: f, EditGroups: f.editGroups})
	tables.OpenGroups = func(func(pops.Key, bool) bool) {}
	return tables
}

func nothingWaits() bool { return false }

func TestAGroupKeepsItsOrderUntilItIsDropped(t *testing.T) {
	f := &files{disk: memfs.New()}
	first := f.open()
	require.True(t, first.Remember(listing.Wish{Key: key, Order: board.ByQueue}, board.ByQueue))
	require.NoError(t, first.SaveHabits())

	tables := f.open()
	got, err := tables.ChooseOrder(listing.Wish{Key: key}, board.Unordered, nothingWaits)
	require.NoError(t, err)
	require.Equal(t, board.ByQueue, got)
	for _, weaker := range []listing.Wish{{Key: key, Order: board.ByKey}, {Key: key, ByPriority: true}} {
		got, err = tables.ChooseOrder(weaker, board.Unordered, nothingWaits)
		require.ErrorContains(t, err, "DropOrder")
		require.Equal(t, board.ByQueue, got)
	}

	require.NoError(t, tables.DropOrder(t.Context(), key))
	got, err = tables.ChooseOrder(listing.Wish{Key: key}, board.ByQueue, nothingWaits)
	require.NoError(t, err)
	require.Equal(t, board.Unordered, got)
}

func TestHabitsWaitForTheCloseIfTheProgramKeepsTheTable(t *testing.T) {
	f := &files{disk: memfs.New(), kept: true}
	tables := f.open()
	tables.Remember(listing.Wish{Key: key, Attempts: math.MaxInt}, board.Unordered)
	require.True(t, tables.HasUnsaved())
	require.NoError(t, tables.SaveHabits())
	require.False(t, tables.HasUnsaved(), "no tick need try again")
	require.NoError(t, tables.SaveKeptHabits())
	got, err := f.open().ChooseAttempts(listing.Wish{Key: key})
	require.NoError(t, err)
	require.Equal(t, math.MaxInt, got)
}

func TestADeletedGroupLeavesNoHabit(t *testing.T) {
	f := &files{disk: memfs.New()}
	tables := f.open()
	tables.Remember(listing.Wish{Key: key, Attempts: 2}, board.Unordered)
	tables.ForgetUnentered(func(name string) bool { return name == key.Name })
	require.NoError(t, tables.EnterGroups())
	require.Zero(t, f.saves)
}

func TestAListingIsSavedOnce(t *testing.T) {
	f := &files{disk: memfs.New()}
	tables := f.open()
	for range 2 {
		require.NoError(t, tables.Enter(listing.Listing{Key: key, Queues: 4, Ordered: true, Dead: true}))
		require.Equal(t, 2, f.saves)
	}
	topics, groups := new(config.Topics), new(config.SubscriptionGroups)
	require.NoError(t, errors.Join(f.LoadTable(topics), f.LoadTable(groups)))
	for name, queues := range map[string]int32{"Orders": 4, "%RETRY%kitchen_Orders": 1, "%DLQ%kitchen": 1} {
		entry, listed := topics.Table.Get(name)
		require.True(t, listed, name)
		require.Equal(t, queues, entry.ReadQueues, name)
	}
	group, _ := groups.Table.Get(key.Name)
	require.True(t, group.ConsumeMessageOrderly)
}
