package remote

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

// readAssignment decodes the body of a request that asks for an assignment or sets a request mode.
func readAssignment(body []byte) (a core.AssignmentRequest, mode config.RequestMode, err error) {
	var name string
	r := fastjson.NewReader(string(body))
	r.Into(fastjson.Members{
		"topic": &a.Topic, "consumerGroup": &a.Group, "clientId": &a.Client, "strategyName": &a.Strategy, "messageModel": &a.Model, "mode": &name,
		"popShareQueueNum": &mode.Share,
	})
	if mode.Pop = name == "POP"; !mode.Pop && name != "PULL" && name != "" {
		return a, mode, fmt.Errorf("consume mode %.80q is not supported: want PULL or POP", name)
	}
	return a, mode, r.End()
}

func setRequestMode(ctx context.Context, x *call) (*remoting.Command, error) {
	a, mode, err := readAssignment(x.req.Body)
	x.invalid = err
	return x.ok(), x.core.Members.SetMode(ctx, &x.who, a.Topic, a.Group, mode)
}

func assign(ctx context.Context, x *call) (*remoting.Command, error) {
	var a core.AssignmentRequest
	a, _, x.invalid = readAssignment(x.req.Body)
	got, err := x.core.Members.Assign(ctx, &x.who, &a)
	if err != nil {
		return nil, err
	}
	mode := "PULL"
	if got.Pop {
		mode = "POP"
	}
	return x.body(listIn("messageQueueAssignments", got.Queues, func(text []byte, q network.Queue) []byte {
		v := fastjson.OpenObject(text)
		v.B = route.AppendQueue(v.Key("messageQueue"), q)
		v.Text("mode", mode)
		return v.Close()
	}))
}
