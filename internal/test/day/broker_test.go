package day_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/namesrv"
)

// startBroker serves the store to a client, on a network in memory. The servers stop after the client.
func (s *service) startBroker(ctx context.Context, tb testing.TB, store rocketstore.Options) (stop func(context.Context) error, _ error) {
	const namesAddr, brokerAddr = "names:9876", "10.0.0.1:10911"
	network := mqtest.New(tb)
	s.client = consumer.ClientOptions{NameServers: []string{namesAddr}, Dial: network.Dial}
	b, err := broker.New(ctx, &broker.Options{
		Name: "broker-a", Dir: s.Dir, Store: store, AdvertisedIP: "10.0.0.1", Port: 10911, Memory: 1 << 30,
		NameServers: s.client.NameServers, Dial: network.Dial,
	})
	if err != nil {
		return nil, err
	}
	s.store = b.Store()
	names, err := namesrv.New(nil)
	if err != nil {
		return nil, err
	}
	var servers sync.WaitGroup
	namesPort, brokerPort := network.Listen(namesAddr), network.Listen(brokerAddr)
	servers.Go(func() { s.complain(names.Serve(context.Background(), namesPort)) })
	servers.Go(func() { s.complain(b.Serve(context.Background(), brokerPort)) })
	stop = func(context.Context) error {
		defer servers.Wait()
		return errors.Join(b.Shutdown(context.Background()), names.Shutdown(context.Background()))
	}
	for !b.Ready() && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return stop, createTopic(ctx, network, brokerAddr)
}

func createTopic(ctx context.Context, network *mqtest.Net, brokerAddr string) error {
	admin, err := remoting.NewClient(&remoting.ClientOptions{Dial: network.Dial})
	if err != nil {
		return err
	}
	defer admin.Close()
	const readWrite = 6
	answer, err := admin.Call(ctx, brokerAddr, remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
		remoting.Int("readQueueNums", 1), remoting.Int("writeQueueNums", 1), remoting.Int("perm", readWrite)))
	if err == nil && answer.Code != remoting.Success {
		return errors.New(answer.Remark)
	}
	return err
}
