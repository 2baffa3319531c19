//go:build faults && linux

package faults_test

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faults"
	"github.com/rocketstore/rocketstore/message"
)

// call returns a server's response, and reports whether it is a success.
func (l *load) call(addr string, req *remoting.Command) (*remoting.Command, bool) {
	ctx, cancel := context.WithTimeout(l.t.Context(), 5*time.Second)
	defer cancel()
	resp, err := l.rpc.Call(ctx, addr, req)
	return resp, err == nil && resp.Code == remoting.Success
}

func (l *load) createTopic(topic string, queues int64) {
	l.await("topic "+topic+" has a route", func() bool {
		_, created := l.call(l.awaitLeader().addr(), remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
			remoting.Int("readQueueNums", queues), remoting.Int("writeQueueNums", queues), remoting.Int("perm", 6)))
		_, routed := l.call(l.names(), remoting.NewRequest(remoting.GetRouteByTopic, remoting.String("topic", topic)))
		return created && routed
	})
}

const (
	lockQueues = 1024
	lockEvery  = 200 * time.Millisecond
)

// requestLocks asks a member for the queues of the last ten seconds; each lockEvery adds a new queue. Every member has
// its own client, so a new leader is asked for the locks that the previous one granted last.
func (l *load) requestLocks(m *member) {
	type queue struct {
		Topic  string `json:"topic"`
		Broker string `json:"brokerName"`
		ID     int32  `json:"queueId"`
	}
	if m.process.Load() == nil {
		return
	}
	call, name := l.now(), "client-of-"+m.name
	var wanted []queue
	for at := max(0, call-10*time.Second); at <= call; at += lockEvery {
		wanted = append(wanted, queue{"Locks", brokerName, int32(at / lockEvery % lockQueues)})
	}
	req := remoting.NewRequest(remoting.LockBatchQueues)
	req.Body, _ = json.Marshal(map[string]any{"consumerGroup": "lockers", "clientId": name, "mqSet": wanted})
	resp, ok := l.call(m.addr(), req)
	if !ok {
		return
	}
	var granted struct{ LockOKMQSet []queue }
	l.must(json.Unmarshal(resp.Body, &granted))
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range granted.LockOKMQSet {
		l.history.Grants = append(l.history.Grants, faults.Grant{Queue: faults.Queue{Topic: q.Topic, ID: q.ID}, Client: name, Call: call, Return: l.now()})
	}
}

// filler returns a message of almost half a segment, which is not part of the history.
func (p *plan) filler() *message.Message {
	return &message.Message{Topic: "Filler", Body: bytes.Repeat([]byte("x"), int(p.segmentSize()*15/32))}
}

func (l *load) sendFiller() {
	m := l.filler()
	l.await("a large send succeeds", func() bool { _, err := l.producer.Send(l.t.Context(), m); return err == nil })
}

// readAll reads each queue from its start.
func (l *load) readAll(from func() *member) {
	for _, topic := range topics() {
		for id := range int32(queuesPerTopic) {
			at := placeOf(topic, id, 0)
			l.await("a member serves all of topic "+topic, func() bool { return l.readOn(from(), &at) })
		}
	}
}

// readOn advances through a queue, and reports whether it has reached the end.
func (l *load) readOn(m *member, at *faults.Place) bool {
	const withSubscription = 4
	for {
		resp, ok := l.call(m.addr(), remoting.NewRequest(remoting.PullMessage, remoting.String("consumerGroup", "readers"),
			remoting.String("topic", at.Topic), remoting.Int("queueId", int64(at.ID)), remoting.Int("queueOffset", at.Offset),
			remoting.Int("maxMsgNums", 32), remoting.Int("sysFlag", withSubscription), remoting.String("subscription", "*"),
			remoting.Int("commitOffset", 0), remoting.Int("suspendTimeoutMillis", 0), remoting.Int("subVersion", 0)))
		if resp == nil {
			return false
		}
		fields := resp.Fields.Reader()
		if l.uses("overtake") {
			at.Offset = max(at.Offset, fields.OptInt64("minOffset", 0))
		}
		for got, err := range client.DecodeRecords(resp.Body, 1<<20) {
			if err != nil {
				l.abortf("%v serves a damaged record at %v: %v", m, *at, err)
			}
			if got.QueueOffset > at.Offset {
				l.abortf("%v skips from %v to offset %d", m, *at, got.QueueOffset)
			}
			r := readOf(placeOf(got.Topic, at.ID, got.QueueOffset), got.Body)
			r.Client, r.From = "reader-of-"+m.name, l.now()
			l.mu.Lock()
			l.history.Reads = append(l.history.Reads, r)
			l.mu.Unlock()
			at.Offset = max(at.Offset, got.QueueOffset+1)
		}
		if next := fields.OptInt64("nextBeginOffset", 0); next > at.Offset {
			l.abortf("%v skips from %v to offset %d", m, *at, next)
		}
		if done := at.Offset == fields.OptInt64("maxOffset", -1); done || !ok {
			return done
		}
	}
}
