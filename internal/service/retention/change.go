package retention

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Rules returns the rules in force, which must not be changed. They stay the same while the turn is held.
func (r *Retainer) Rules() *Rules { return r.rules.Load() }

// Change replaces the rules between two runs, and starts a round. First it calls settle under the new rules. If that fails,
// the old ones stay.
func (r *Retainer) Change(ctx context.Context, rules *Rules, settle func(old *Rules) error) error {
	return r.Do(ctx, func() error {
		old := r.swap(rules)
		defer func() { r.ArmSizeWatch(r.store.Leads()) }()
		if err := settle(old); err != nil {
			r.swap(old)
			return err
		}
		if rules.Automatic() {
			r.Reclaims.Store(true)
		}
		r.measure(true)
		r.applyRefuseRatio()
		wait.Signal(r.changed)
		return nil
	})
}

func (r *Retainer) swap(rules *Rules) (old *Rules) {
	r.limiting.Lock()
	defer r.limiting.Unlock()
	defer r.ForgetTopics()
	return r.rules.Swap(rules)
}
