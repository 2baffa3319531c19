package remote

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

func runningInfo(ctx context.Context, x *call) (*remoting.Command, error) {
	m, err := x.core.Members.Find(ctx, &x.who, x.header.Text("consumerGroup"), x.header.Text("clientId"))
	if err != nil {
		return nil, err
	}
	return relay(ctx, x, m, nil)
}

func consumeDirectly(ctx context.Context, x *call) (*remoting.Command, error) {
	m, record, err := x.core.Members.Direct(ctx, &x.who, core.DirectRequest{
		Group: x.header.Text("consumerGroup"), Client: x.header.Text("clientId"), Topic: x.field("topic"), OffsetID: x.field("msgId"),
	})
	if err != nil {
		return nil, err
	}
	return relay(ctx, x, m, record)
}

// relaySince is the version ordinal (3.1.8) from which clients answer relayed requests.
const relaySince = 62

// relay forwards the request to a consumer, with a record if there is one, and returns the consumer's response.
func relay(ctx context.Context, x *call, to clients.Member, record []byte) (*remoting.Command, error) {
	if to.Version < relaySince {
		return x.req.Refuse(remoting.SystemError, "The Consumer <%s> Version <%d> too low to finish, please upgrade it to V3_1_8_SNAPSHOT", to.ID, to.Version), nil
	}
	asked := remoting.NewRequest(x.req.Code, slices.Clone(x.req.Fields)...)
	for _, name := range []string{remoting.FieldAccessKey, remoting.FieldSignature, remoting.FieldSecurityToken} {
		asked.Fields.Delete(name) // credentials are not forwarded
	}
	asked.Body = record
	if record != nil {
		asked.Fields.Set("brokerName", x.core.Settings().Name)
	}
	answer, err := ask(ctx, to.Session, asked)
	if errors.Is(err, remoting.ErrTimeout) {
		return x.req.Refuse(remoting.ConsumeMessageTimeout, "consumer <%s> <%s> does not answer", x.field("consumerGroup"), to.ID), nil
	}
	if err != nil {
		return nil, err
	}
	resp := x.req.Reply(answer.Code, answer.Fields...)
	resp.Remark, resp.Body = answer.Remark, answer.Body
	return resp, nil
}
