package pendingadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Send carries out a request on the first master that has any of its records. It asks all that the name servers know, or those of
// one cluster or broker name.
func Send(ctx context.Context, c *client.Client, only string, r *Request) ([]Result, error) {
	brokers, failures := groupadmin.FindBrokers(ctx, c, only)
	for _, b := range brokers {
		results, err := sendTo(ctx, c, b.Addrs[route.MasterID], r)
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("broker %s: %w", b.BrokerName, err))
		} else if slices.ContainsFunc(results, func(r Result) bool { return r.Status != Absent }) {
			return results, nil
		}
	}
	if failures != nil {
		return nil, failures
	}
	return nil, errors.New("no broker has the chosen records: give the directory of a broker that these name servers know")
}

func sendTo(ctx context.Context, c *client.Client, addr string, r *Request) (results []Result, err error) {
	if addr == "" {
		return nil, errors.New("it has no master; repeat the command when it has one")
	}
	req := remoting.NewRequest(remoting.AdministerPending)
	if req.Body, err = json.Marshal(r); err != nil {
		return nil, err
	}
	resp, err := c.Do(ctx, addr, req)
	if client.HasCode(err, remoting.RequestCodeNotSupported) {
		return nil, errors.New("it is RocketMQ or an older release, and has no such request: stop it, and leave out --namesrv")
	}
	if err == nil {
		err = json.Unmarshal(resp.Body, &results)
	}
	if err == nil && len(results) != len(r.Targets) {
		err = fmt.Errorf("it has answered %d records with %d results", len(r.Targets), len(results))
	}
	return results, err
}
