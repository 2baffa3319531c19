package remote

import (
	"context"
	"encoding/json"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// resetOffsets moves a group, and sends the new offsets to its members and to the caller.
func resetOffsets(ctx context.Context, x *call) (*remoting.Command, error) {
	f := &x.header
	r := core.ResetRequest{
		Topic: f.Text("topic"), Group: f.Text("group"), Time: f.Int64("timestamp"), Force: f.OptBool("isForce"),
		Queue: f.OptInt32("queueId", -1), Offset: f.OptInt64("offset", -1),
		Store: x.field("queueId") != "", // the tools of 5.x always send it, and expect that
	}
	positions, members, err := x.core.Offsets.Reset(ctx, &x.who, &r)
	if err != nil {
		return nil, err
	}
	return x.body(announceReset(x, &r, positions, members))
}

// administerGroup serves "storectl group".
func administerGroup(ctx context.Context, x *call) (*remoting.Command, error) {
	var r groupadmin.Request
	x.invalid = json.Unmarshal(x.req.Body, &r)
	rows, members, err := x.core.Groups.Administer(ctx, &x.who, &r)
	if err != nil {
		return nil, err
	}
	if len(members) > 0 {
		announceReset(x, &core.ResetRequest{Topic: r.Topic, Group: r.Group, Time: r.Time, Force: true}, core.PositionsOf(&rows[0]), members)
	}
	return x.json(rows)
}

func administerPending(ctx context.Context, x *call) (*remoting.Command, error) {
	var r pendingadmin.Request
	x.invalid = json.Unmarshal(x.req.Body, &r)
	results, err := x.core.Admin.ChangePending(ctx, &x.who, &r)
	if err != nil {
		return nil, err
	}
	return x.json(results)
}

// announceReset sends new offsets to the members of a group, and returns them as a table.
func announceReset(x *call, r *core.ResetRequest, positions []core.Position, members []clients.Member) []byte {
	table, list := encodePositions(x, positions)
	for _, m := range members {
		reset := remoting.NewRequest(remoting.ResetConsumerOffset, remoting.String("topic", r.Topic), remoting.String("group", r.Group),
			remoting.Int("timestamp", r.Time), remoting.Bool("isForce", r.Force))
		reset.Body = table
		if m.Language == remoting.CPP.String() || x.req.Language == remoting.CPP {
			reset.Body = list
		}
		x.tell(m.Session, reset)
	}
	return table
}

// encodePositions returns offsets as a table, and as the list that C++ clients need.
func encodePositions(x *call, positions []core.Position) (table, list []byte) {
	byQueue := fastjson.OpenObject(nil)
	for _, p := range positions {
		byQueue.B = appendInt(route.QueueKey(&byQueue, x.named(p.Queue)), p.Offset)
	}
	return objectWith("offsetTable", byQueue.Close()), listIn("offsetTable", positions, func(text []byte, p core.Position) []byte {
		o := fastjson.OpenObject(text)
		o.Text("brokerName", x.core.Settings().Name)
		o.Int("offset", p.Offset)
		o.Int("queueId", int64(p.ID))
		o.Text("topic", p.Topic)
		return o.Close()
	})
}

func cloneOffsets(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Offsets.Clone(ctx, &x.who, x.header.Text("srcGroup"), x.header.Text("destGroup"), x.field("topic"))
}

// correctionOffsets returns the lowest offsets of a topic's groups.
func correctionOffsets(ctx context.Context, x *call) (*remoting.Command, error) {
	topic, compare, ignored := x.header.Text("topic"), x.header.Text("compareGroup"), properties.SplitList(x.field("filterGroups"))
	lowest, err := x.core.Offsets.Lowest(ctx, &x.who, topic, compare, ignored)
	if err != nil {
		return nil, err
	}
	return x.body(objectWith("correctionOffsets", appendIntTable(nil, lowest)))
}
