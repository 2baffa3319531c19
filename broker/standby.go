package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// standbyTables holds the texts from which a follower's topics and groups were decoded.
type standbyTables struct {
	mu             sync.Mutex
	topics, groups []byte
}

// standbyPullWait limits how long a follower holds a pull, so that the consumer soon returns to a leader.
const standbyPullWait = 500 * time.Millisecond

// follows reports whether the broker serves for a member that does not lead.
func (b *Broker) follows() bool { return b.member != nil && b.term == nil }

// standbyServes reports whether a follower serves a request code. It refuses every code that is not listed.
func standbyServes(code int32) bool {
	switch code {
	case remoting.PullMessage, remoting.LitePullMessage, remoting.QueryMessage, remoting.ViewMessageByID, remoting.QueryConsumeQueue,
		remoting.SearchOffsetByTimestamp, remoting.GetMaxOffset, remoting.GetMinOffset, remoting.GetEarliestStoreTime,
		// Connected clients:
		remoting.Heartbeat, remoting.UnregisterClient, remoting.CheckClientConfig, remoting.GetConsumerConnections,
		remoting.GetProducerConnections, remoting.GetAllProducers, remoting.QuerySubscription, remoting.GetConsumerRunningInfo,
		remoting.InvokeConsumerStatus,
		// Status:
		remoting.GetBrokerConfig, remoting.GetBrokerRuntimeInfo, remoting.GetBrokerHAStatus, remoting.ViewBrokerStats,
		remoting.GetTopicStats, remoting.GetConsumeStats, remoting.GetBrokerConsumeStats, remoting.QueryConsumeTimeSpan,
		remoting.QueryTopicConsumeByWho, remoting.QueryTopicsByConsumer,
		// Tables:
		remoting.GetAllTopicConfig, remoting.GetTopicConfig, remoting.GetSystemTopicsFromBroker, remoting.GetAllSubscriptionGroups,
		remoting.GetSubscriptionGroup, remoting.GetAllConsumerOffset, remoting.GetAllDelayOffset, remoting.GetAllRequestModes,
		remoting.GetTimerCheckpoint, remoting.GetTimerMetrics,
		// Access rules:
		remoting.GetACLVersion, remoting.GetACLConfig, remoting.GetUser, remoting.ListUsers, remoting.GetACL, remoting.ListACLs:
		return true
	}
	return false
}

// serveAsStandby is a follower's operation for every supported request.
func (b *Broker) serveAsStandby(ctx context.Context, c *remoting.Conn, req *remoting.Command) (resp *remoting.Command, err error) {
	if !standbyServes(req.Code) {
		return b.refuseAsStandby(c, req), nil
	}
	if err := b.refreshTables(); err != nil {
		return nil, err
	}
	err = b.guardRead(ctx, func() (err error) {
		resp, err = operationOf(req.Code)(b, ctx, c, req)
		return err
	})
	return markFollower(resp), err
}

// refuseAsStandby returns the refusal of a request. Where clients would misread a refusal, it closes the connection.
func (b *Broker) refuseAsStandby(c *remoting.Conn, req *remoting.Command) *remoting.Command {
	resp := markFollower(req.Refuse(remoting.ServiceNotAvailable, "%s", slaveRemark)) // producers retry after this code
	switch req.Code {
	case remoting.CreateTopic, remoting.CreateTopicList, remoting.DeleteTopicInBroker,
		remoting.CreateSubscriptionGroup, remoting.CreateSubscriptionGroups, remoting.DeleteSubscriptionGroup:
		resp.Code = remoting.SystemError
	case remoting.EndTransaction, remoting.RecallMessage:
		resp.Code = remoting.SlaveNotAvailable
	case remoting.QueryConsumerOffset, // Java clients read any error as "no offset", and start at the queue's end
		remoting.GetConsumerListByGroup,  // the Go client reads it as an empty group, and drops its queues
		remoting.ConsumerSendMessageBack: // a client that ignores the code would drop the message
		b.noteRefusal(c, req, resp)
		c.Close()
		return nil
	}
	return resp
}

const (
	slaveRemark   = "this broker is in slave mode: send the request to the master of its group"
	deposedRemark = "service not available now: the broker no longer leads its group"
)

func markFollower(resp *remoting.Command) *remoting.Command {
	if resp != nil {
		resp.Fields.Set(remoting.FieldFollower, "true")
	}
	return resp
}

// guardRead runs a function that reads mapped files. A follower may close its store and cut the files at any time, so
// its result counts only if the store is still open afterwards.
func (b *Broker) guardRead(ctx context.Context, read func() error) error {
	err := mappedfile.Guard(logFolder, read)
	if b.follows() {
		_, probe := b.store.Get(ctx, rocketstore.GetRequest{Topic: systopic.SelfTest, Offset: -1}) // reads nothing
		if errors.Is(probe, rocketstore.ErrClosed) {
			return probe
		}
	}
	return err
}

// keepOffset returns a follower's response to a read that would make the leader move the consumer, and otherwise nil.
// The leader may have the messages that a follower lacks.
func keepOffset(req *remoting.Command, offset int64, res *rocketstore.GetResult, err error) *remoting.Command {
	switch {
	case err == nil && (res.Status == rocketstore.Found || res.Status == rocketstore.NoMatchedMessage):
		return nil
	case err == nil && offset >= res.Max:
		return pullFields(req.Refuse(remoting.PullNotFound, "%v", res.Status), offset, res.Min, res.Max)
	}
	return req.Refuse(remoting.ServiceNotAvailable, "cannot read offset %d (%v); %s", offset, cmp.Or[any](err, res.Status), slaveRemark)
}

// refreshTables gives a follower the topics and groups that its member has applied.
func (b *Broker) refreshTables() error {
	have := &b.decoded
	have.mu.Lock()
	defer have.mu.Unlock()
	if text := b.member.Table(b.topics.file.File()); !bytes.Equal(text, have.topics) {
		if err := reload[config.Topics](&b.topics.table, text); err != nil {
			return err
		}
		have.topics = text
	}
	if text := b.member.Table(b.groups.file.File()); !bytes.Equal(text, have.groups) {
		if err := reload[config.SubscriptionGroups](&b.groups.table, text); err != nil {
			return err
		}
		have.groups = text
	}
	return nil
}

// reload replaces the content of a table whose file has the type F.
func reload[F, T any](t *table[T], text []byte) error {
	fresh := new(F)
	if err := config.Decode(text, any(fresh).(config.Table)); err != nil {
		return fmt.Errorf("the group's %s: %w", t.file.File(), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	*any(t.file).(*F) = *fresh
	t.attach(t.store)
	return nil
}

// listPeers adds the addresses of a member's group to a response. A live copy finds the next leader among them.
func (b *Broker) listPeers(resp *remoting.Command) {
	if b.member == nil {
		return
	}
	var addrs []string
	for _, p := range b.member.Status().Peers {
		addrs = append(addrs, p.Addr)
	}
	resp.Fields.Set(remoting.FieldPeers, strings.Join(addrs, ","))
}
