package messaging

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// named returns the same user with another client id.
func (u user) named(id string) user {
	headers, _ := metadata.FromOutgoingContext(u.ctx)
	headers.Set(headerClientID, id)
	u.ctx = metadata.NewOutgoingContext(u.ctx, headers)
	return u
}

// startsAndReceives plays a new producer and a new consumer of the owner of Wages.
func (b *testBroker) startsAndReceives() {
	u := b.signedAt(time.Now(), "owner", "Once")
	_, answer := u.named("producer").announce(publishing("Wages"))
	wantCode(b.t, pb.Code_OK, answer.Status)
	_, answer = u.named("consumer").announce(u.subscription("Wages", "*"))
	wantCode(b.t, pb.Code_OK, answer.Status)
	m := newMessage("NORMAL", "paid")
	m.Topic.Name = "Wages"
	u.named("producer").send(m)
	u.named("consumer").receive("Wages", "paid")
}

func TestAnAccountThatFillsTheRoomForClientsLocksNobodyOut(t *testing.T) {
	fullSize := longtest.Size(false, true)
	withBroker(t, func(t *testing.T, b *testBroker) {
		b.saveTopic("Wages", 6, nil)
		if !fullSize {
			b.service.roster.sizes.Restore(share.Owner{Account: "stranger"}, maxRoster-3<<20, false)
		}
		u, calls := b.signedAt(time.Now(), "stranger", "G"), 0
		for _, count := range []int{maxTopics, 256, 16, 0} {
			settings := publishing("")
			settings.GetPublishing().Topics = nil
			for i := range count {
				settings.GetPublishing().Topics = append(settings.GetPublishing().Topics, &pb.Resource{Name: fmt.Sprint("t", i)})
			}
			answer := &pb.TelemetryCommand{Status: statusOK}
			for ; answer.Status.Code == pb.Code_OK; calls++ {
				_, answer = u.named(fmt.Sprint("g", calls)).announce(settings)
			}
			wantCode(t, pb.Code_TOO_MANY_REQUESTS, answer.Status)
		}
		require.InDelta(t, maxRoster, b.service.roster.sizes.Used(), 2*clientSize)
		b.startsAndReceives()
	}, func(b *testBroker) { b.setAccounts(tenants) })
}
