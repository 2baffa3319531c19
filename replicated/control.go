package replicated

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// StatusOf asks a running member for its status. It waits two seconds at most.
func StatusOf(ctx context.Context, addr string) (Status, error) {
	resp, err := callStatus(ctx, nil, addr)
	return resp.Status, err
}

func callStatus(ctx context.Context, from net.Addr, addr string) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	return call(ctx, from, addr, request{Verb: verbStatus})
}

// Add admits an address to a group. A member that starts there, before or afterwards, copies the log and then votes.
// Like [Remove] and [Transfer], Add finds the leader through any member in via, and waits for one until ctx ends.
func Add(ctx context.Context, via []string, addr string) error {
	return callLeader(ctx, via, request{Verb: verbAdd, Addr: addr})
}

// Remove takes a member out of its group. It refuses if the group would lose its majority.
func Remove(ctx context.Context, via []string, addr string) error {
	return callLeader(ctx, via, request{Verb: verbRemove, Addr: addr})
}

// Transfer makes the member at addr the leader. With an empty addr, the leader picks its successor.
func Transfer(ctx context.Context, via []string, addr string) error {
	req := request{Verb: verbTransfer, Addr: addr}
	if err := callLeader(ctx, via, req); err != nil {
		return err
	}
	if addr == "" {
		req.Verb = verbVerify
	}
	return callLeader(ctx, via, req) // waits for the new leader, which has nothing to do
}

const retryLeader = 100 * time.Millisecond

func callLeader(ctx context.Context, via []string, req request) error {
	if len(via) == 0 {
		return errors.New("no member to ask: give the address of at least one")
	}
	last := errors.New("no answer")
	for i := 0; ; i++ {
		resp, err := callStatus(ctx, nil, via[i%len(via)])
		if err == nil && resp.Status.Leader == "" {
			err = fmt.Errorf("member %s knows no leader; a majority must be running", resp.Status.Addr)
		} else if err == nil {
			resp, err = call(ctx, nil, resp.Status.Leader, req)
		}
		if err == nil || resp.Final {
			return err
		}
		if ctx.Err() == nil {
			last = err
		}
		if !sleep(ctx, retryLeader) {
			return fmt.Errorf("%w: %w", ctx.Err(), last)
		}
	}
}
