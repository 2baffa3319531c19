package messaging

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/assembly"
	table "github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

func TestSendsObeyTheTableOfReservedNames(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("c", "G")
		for _, row := range table.Table {
			for _, name := range row.Names {
				m := newMessage("NORMAL", "x")
				switch {
				case row.Setter == table.Client:
				case row.Kind == table.Topic:
					m.Topic.Name = strings.TrimSuffix(name, "*")
					wantCode(t, pb.Code_ILLEGAL_TOPIC, u.trySend(m).Status)
				case row.Kind == table.Property:
					m.UserProperties = map[string]string{name: "1"}
					u.trySend(m)
					u.trySend(m, m)
				}
			}
		}
		stored := 0
		for r, err := range (*assembly.Store)(b.store).Records(0) {
			require.NoError(t, err)
			require.EqualValues(t, r.Properties, table.Client.Keep(message.Properties(r.Properties)))
			stored++
		}
		require.Positive(t, stored)
	})
}
