package core

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
)

// ChangePending commits, rolls back, retries or cancels chosen records. They may be of any topic, so only administrators may.
func (c *Admin) ChangePending(ctx context.Context, who *Caller, r *pendingadmin.Request) ([]pendingadmin.Result, error) {
	if err := c.admit(ctx, who, administrator()); err != nil {
		return nil, err
	}
	results, err := pendingadmin.Run(ctx, c.parts(), r)
	done := 0
	for _, result := range results {
		if result.Status == pendingadmin.Done {
			done++
		}
	}
	c.audit(who, "pending messages changed", "verb", r.Verb, "chosen", len(r.Targets), "done", done, "err", err)
	return results, popRefusal(err)
}
