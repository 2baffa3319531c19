package remote

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// session is a connection as a [clients.Session].
type session struct{ *remoting.Conn }

func (s session) GroupChanged(ctx context.Context, group string) error {
	return s.Oneway(ctx, remoting.NewRequest(remoting.NotifyConsumerIDsChanged, remoting.String("consumerGroup", group)))
}

// CheckTransaction sends a check. Older clients ignore the newer fields. A compressed message stays compressed.
func (s session) CheckTransaction(ctx context.Context, r *clients.Check) error {
	req := remoting.NewRequest(remoting.CheckTransactionState,
		remoting.Int("tranStateTableOffset", r.Number), remoting.Int("commitLogOffset", r.PhysicalOffset))
	if id := message.Lookup(r.Record.Properties, message.PropertyUniqueKey); len(id) > 0 {
		req.Fields = append(req.Fields, remoting.String("msgId", string(id)), remoting.String("transactionId", string(id)))
	}
	req.Fields = append(req.Fields, remoting.String("offsetMsgId", message.OffsetID(r.Record.StoreHost, r.PhysicalOffset)))
	if r.Broker != "" {
		req.Fields = append(req.Fields, remoting.String("topic", names.HalfTopic), remoting.String("bname", r.Broker))
	}
	req.Body = r.Record.AppendTo(make([]byte, 0, r.Record.EncodedSize()))
	return s.Oneway(ctx, req)
}

// relayTimeout limits the wait for a client's response.
const relayTimeout = 10 * time.Second

// ask sends a request to a client and waits for its response.
func ask(ctx context.Context, client clients.Session, req *remoting.Command) (*remoting.Command, error) {
	s, ok := client.(session)
	if !ok {
		return nil, fmt.Errorf("the client at %s uses another protocol", client.RemoteAddr())
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	return s.Call(ctx, req)
}

// tell sends a oneway request to a client of this protocol, in the background.
func (f *Front) tell(client clients.Session, req *remoting.Command) {
	s, ok := client.(session)
	if !ok {
		return
	}
	f.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(f.running, clients.NoticeTimeout)
		defer cancel()
		if err := s.Oneway(ctx, req); err != nil {
			f.log.Debug("notice not sent", "code", req.Code, "peer", s.RemoteAddr(), "err", err)
		}
	})
}
