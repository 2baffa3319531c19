package replicated_test

import (
	"context"
	"log"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/replicated"
)

// The same program runs on the machines a, b and c, each with its own address as Self.
func ExampleStart() {
	m, err := replicated.Start(context.Background(), &replicated.Options{
		Dir: "store", Name: "shop", Self: "a:10911", Peers: []string{"a:10911", "b:10911", "c:10911"},
		Protection: network.Protection{SecretFile: "secret"},
		Lead: func(ctx context.Context, t *replicated.Term) error {
			_, err := t.Store().Put(ctx, &message.Message{Topic: "Events", Body: []byte("a new leader")})
			return err // without an error, two machines have the message
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	<-m.Done()
	log.Fatal(m.Err())
}
