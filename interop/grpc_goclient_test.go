//go:build interop

package interop_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	apache "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

// goGRPCDriver runs the commands of a [grpcDriver] with Apache's Go client, in this process. It always uses TLS.
type goGRPCDriver struct {
	grpcDriver
	clients sync.Map // goGRPCClient by name
}

type goGRPCClient interface {
	Start() error
	GracefulStop() error
}

func newGoGRPCDriver(t *testing.T) *grpcDriver {
	t.Setenv(apache.CLIENT_LOG_ROOT, t.TempDir())
	apache.ResetLogger()
	d := &goGRPCDriver{}
	d.got = map[string][]grpcDelivery{}
	d.call = func(command fields) error { return d.run(t.Context(), command) }
	return &d.grpcDriver
}

func (d *goGRPCDriver) run(ctx context.Context, command fields) error {
	client, _ := d.clients.Load(command["name"])
	switch command["op"] {
	case "send":
		return d.send(ctx, client.(apache.Producer), command)
	case "receive":
		return d.receive(ctx, client.(apache.SimpleConsumer), command)
	case "close":
		return client.(goGRPCClient).GracefulStop()
	}
	built, err := d.build(command)
	if err != nil {
		return err
	}
	built.(interface{ SetRequestTimeout(time.Duration) }).SetRequestTimeout(10 * time.Second)
	d.clients.Store(command["name"], built)
	return built.Start()
}

func (d *goGRPCDriver) build(command fields) (goGRPCClient, error) {
	config := &apache.Config{
		Endpoint: command["endpoints"], ConsumerGroup: command["group"],
		Credentials: &credentials.SessionCredentials{AccessKey: command["key"], AccessSecret: command["secret"]},
	}
	filter := apache.NewFilterExpression(command["tag"])
	if sql := command["sql"]; sql != "" {
		filter = apache.NewFilterExpressionWithType(sql, apache.SQL92)
	}
	subscription := map[string]*apache.FilterExpression{command["topic"]: filter}
	switch command["op"] {
	case "producer":
		check := func(m *apache.MessageView) apache.TransactionResolution {
			d.reportView(command, m, 0)
			return apache.COMMIT
		}
		return apache.NewProducer(config, apache.WithTopics(command["topic"]), apache.WithTransactionChecker(&apache.TransactionChecker{Check: check}))
	case "simple":
		return apache.NewSimpleConsumer(config, apache.WithSimpleSubscriptionExpressions(subscription), apache.WithSimpleAwaitDuration(5*time.Second))
	case "push":
		failures, _ := strconv.Atoi(command["failures"])
		consume := func(m *apache.MessageView) apache.ConsumerResult {
			d.reportView(command, m, m.GetDeliveryAttempt())
			if int(m.GetDeliveryAttempt()) > failures {
				return apache.SUCCESS
			}
			return apache.FAILURE
		}
		return apache.NewPushConsumer(config, apache.WithPushSubscriptionExpressions(subscription), apache.WithPushAwaitDuration(5*time.Second),
			apache.WithPushMessageListener(&apache.FuncMessageListener{Consume: consume}))
	}
	return nil, fmt.Errorf("unknown command %v", command)
}

func (d *goGRPCDriver) send(ctx context.Context, p apache.Producer, command fields) error {
	m := &apache.Message{Topic: command["topic"], Body: []byte(command["body"])}
	m.SetTag(command["tag"])
	m.SetKeys("k-" + command["body"])
	m.AddProperty("text", command["body"])
	if order := command["order"]; order != "" {
		m.SetMessageGroup(order)
	}
	if due, err := strconv.ParseInt(command["due"], 10, 64); err == nil {
		m.SetDelayTimestamp(time.Unix(due, 0))
	}
	end := command["transaction"]
	if end == "" {
		_, err := p.Send(ctx, m)
		return err
	}
	transaction := p.BeginTransaction()
	if _, err := p.SendWithTransaction(ctx, m, transaction); err != nil || end == "open" {
		return err
	}
	if end == "commit" {
		return transaction.Commit()
	}
	return transaction.RollBack()
}

func (d *goGRPCDriver) receive(ctx context.Context, c apache.SimpleConsumer, command fields) error {
	messages, err := c.Receive(ctx, 16, 10*time.Second)
	if status, ok := apache.AsErrRpcStatus(err); ok && status.GetCode() == int32(pb.Code_MESSAGE_NOT_FOUND) {
		return nil
	}
	for _, m := range messages {
		d.reportView(command, m, m.GetDeliveryAttempt())
		if command["abandon"] == "" && err == nil {
			err = c.Ack(ctx, m)
		}
	}
	return err
}

func (d *goGRPCDriver) reportView(command fields, m *apache.MessageView, attempt int32) {
	d.report(command["name"], grpcDelivery{
		string(m.GetBody()), strconv.Itoa(int(attempt)), *m.GetTag(), strings.Join(m.GetKeys(), ","), m.GetProperties()["text"],
	})
}
