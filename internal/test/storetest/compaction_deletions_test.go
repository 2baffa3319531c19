package storetest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

// deleteOne leaves a value at queue offset 0, its deletion at 1, and another key at 2.
func (p *prices) deleteOne() {
	p.set("deleted", "x")
	p.set("deleted", "")
	p.set("other", "x")
}

// after moves the store's clock, lets the rounds run, and returns the queue offsets that are left.
func (p *prices) after(d time.Duration) []int64 {
	p.clock.Add(d.Milliseconds())
	pass(5 * time.Second)
	return p.check()
}

func TestRoundsInTheBackgroundKeepADeletionForItsTime(t *testing.T) {
	for name, wrongBy := range map[string]time.Duration{"right clock": 0, "stored in the past": -timerYear, "stored in the future": timerYear} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPrices(t, func(o *rocketstore.Options) { o.Compaction.Every = 2 * time.Second })
				p.clock.Add(wrongBy.Milliseconds())
				p.deleteOne()
				p.clock.Add(-wrongBy.Milliseconds())
				for range 12 { // rounds leave the newest file out
					p.set("other", "x")
				}
				require.Equal(t, []int64{1, 10}, p.after(0)[:2])
				require.EqualValues(t, 1, p.after(23 * time.Hour)[0])
				p.kill()
				require.EqualValues(t, 1, p.after(0)[0])
				require.Equal(t, []int64{14}, p.after(5*time.Hour))
			})
		})
	}
}

func TestCompactKeepsADeletionForASlowGroup(t *testing.T) {
	p := newPrices(t)
	p.deleteOne()
	p.SetConsumerOffset("Prices", "new", 0, 0)
	p.SetConsumerOffset("Prices", "slow", 0, 1)
	p.compact()
	require.Equal(t, []int64{1, 2}, p.check())
	p.SetConsumerOffset("Prices", "slow", 0, 3)
	p.compact()
	require.Equal(t, []int64{2}, p.check())

	p.deleteOne()
	p.compact()
	require.Equal(t, []int64{4, 5}, p.check())
	p.clock.Add((28 * time.Hour).Milliseconds())
	p.compact()
	require.Equal(t, []int64{5}, p.check())
}

func TestCompactKeepsTheLastDeletionOfAKeyForAChosenTime(t *testing.T) {
	p := newPrices(t, func(o *rocketstore.Options) { o.Compaction.KeepDeletions = time.Hour })
	p.deleteOne()
	p.deleteOne()
	p.compact()
	p.kill()
	p.compact()
	require.Equal(t, []int64{4, 5}, p.check())
	p.clock.Add((2 * time.Hour).Milliseconds())
	p.compact()
	require.Equal(t, []int64{5}, p.check())
}
