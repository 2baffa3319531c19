package groupadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Send carries out a request on each master that the name servers know, or on those of one cluster or broker name.
// A broker that fails does not stop the others. remark receives what RocketMQ has left undone.
func Send(ctx context.Context, c *client.Client, only string, r *Request, remark func(string)) (rows []Row, err error) {
	brokers, err := FindBrokers(ctx, c, only)
	for _, b := range brokers {
		found, failure := sendTo(ctx, c, b.Addrs[route.MasterID], r, func(text string) { remark("broker " + b.BrokerName + ": " + text) })
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("broker %s: %w", b.BrokerName, failure))
			continue
		}
		for _, row := range found {
			row.Broker = b.BrokerName
			rows = append(rows, row)
		}
	}
	return rows, err
}

// FindBrokers returns the brokers that the name servers know, or those of one cluster or broker name.
func FindBrokers(ctx context.Context, c *client.Client, only string) (found []route.BrokerData, _ error) {
	var resp *remoting.Command
	err := client.ErrNoNameServer
	for _, addr := range c.Options().NameServers {
		if resp, err = c.Do(ctx, addr, remoting.NewRequest(remoting.GetClusterInfo)); err == nil {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("ask the name servers: %w; name them with --namesrv, or name a stopped store's directory", err)
	}
	cluster, err := route.ParseCluster(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("the name server's list of brokers: %w", err)
	}
	all := slices.Sorted(maps.Keys(cluster.Brokers))
	for _, name := range all {
		if b := cluster.Brokers[name]; only == "" || only == name || only == b.Cluster {
			found = append(found, b)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("no broker to ask: the name servers know %q", all)
	}
	return found, nil
}

func sendTo(ctx context.Context, c *client.Client, addr string, r *Request, remark func(string)) (rows []Row, err error) {
	if addr == "" {
		return nil, errors.New("it has no master; repeat the command when it has one")
	}
	req := remoting.NewRequest(remoting.AdministerGroup)
	if req.Body, err = json.Marshal(r); err != nil {
		return nil, err
	}
	resp, err := c.Do(ctx, addr, req)
	if client.HasCode(err, remoting.RequestCodeNotSupported) {
		return (&rocketMQ{c, addr, r, remark}).run(ctx)
	}
	if err == nil {
		err = json.Unmarshal(resp.Body, &rows)
	}
	return rows, err
}
