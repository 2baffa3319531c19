package remote

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// consumerStatusSince is the version ordinal (3.0.7) from which clients report their offsets.
const consumerStatusSince = 28

// consumerStatus asks one or all clients of a group for their offsets, and fails only if no client responds.
func consumerStatus(ctx context.Context, x *call) (*remoting.Command, error) {
	topic, group, wanted := x.header.Text("topic"), x.header.Text("group"), x.field("clientAddr")
	_, members, err := x.core.Members.Consuming(ctx, &x.who, group, topic)
	if err != nil {
		return nil, err
	}
	if len(members) == 0 {
		return x.req.Refuse(remoting.SystemError, "No Any Consumer online in the consumer group: [%s]", group), nil
	}
	asked := members[:0]
	for _, m := range members {
		if m.Version < consumerStatusSince {
			return x.req.Refuse(remoting.SystemError, "the client does not support this feature. version=%d", m.Version), nil
		}
		if wanted == "" || m.ID == wanted {
			asked = append(asked, m)
		}
	}
	answers, err := askStatus(ctx, x.log, asked, topic, group)
	if len(answers) == 0 && err != nil {
		return nil, err
	}
	table := route.AppendMap(nil, answers, func(text []byte, queues string) []byte { return append(text, queues...) })
	return x.body(objectWith("consumerTable", table))
}

// askStatus asks the clients concurrently and returns their offset tables by client id.
func askStatus(ctx context.Context, log *slog.Logger, members []clients.Member, topic, group string) (answers map[string]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	var mu sync.Mutex // guards the results
	answers = map[string]string{}
	var asking sync.WaitGroup
	slots := make(chan struct{}, maxAskedAtOnce)
	for _, m := range members {
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			answer, failed := ask(ctx, m.Session, remoting.NewRequest(remoting.GetConsumerStatus, remoting.String("topic", topic), remoting.String("group", group)))
			if failed == nil && answer.Code != remoting.Success {
				failed = fmt.Errorf("code %d: %s", answer.Code, answer.Remark)
			}
			var queues string
			if failed == nil {
				queues, failed = readStatus(answer.Body)
			}
			mu.Lock()
			defer mu.Unlock()
			if failed != nil {
				log.Warn("consumer did not report its offsets", "group", group, "client", m.ID, "err", failed)
				err = fmt.Errorf("consumer <%s> <%s>: %w", group, m.ID, failed)
				return
			}
			answers[m.ID] = queues
		})
	}
	asking.Wait()
	return answers, err
}

// maxAskedAtOnce limits the concurrent requests of askStatus.
const maxAskedAtOnce = 64

// readStatus returns the raw offset table of a client's response. An error matches fastjson.ErrSyntax.
func readStatus(body []byte) (queues string, err error) {
	queues = "{}"
	r := fastjson.NewReader(string(body))
	r.Member("messageQueueTable", func() {
		if r.Null() {
			return
		}
		if queues = r.Raw(); !strings.HasPrefix(queues, "{") {
			r.Fail(fmt.Errorf("%w: messageQueueTable is not an object", fastjson.ErrSyntax))
		}
	})
	return queues, r.End()
}
