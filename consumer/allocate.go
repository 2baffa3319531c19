package consumer

import (
	"cmp"
	"crypto/md5" //nolint:gosec // not for security: the ring must be the one of the Java clients
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Strategy computes one member's share of a topic's queues. All members of a group must use the same strategy, so that
// the shares are disjoint and cover all queues. An unlisted member gets no queues.
type Strategy interface {
	// Allocate returns the queues of one topic that belong to client self. Both lists are sorted and must not be modified.
	Allocate(group, self string, queues []Queue, clients []string) []Queue
}

// These strategies match the Java client's. Average is the default in both.
var (
	_ Strategy = Average{}
	_ Strategy = Circle{}
	_ Strategy = Fixed{}
	_ Strategy = MachineRoom{}
	_ Strategy = NearbyRoom{}
	_ Strategy = ConsistentHash{}
)

// Average assigns each member a contiguous range of queues. The first members share the remainder. Java:
// AllocateMessageQueueAveragely.
type Average struct{}

// Allocate implements [Strategy].
func (Average) Allocate(_, self string, queues []Queue, clients []string) []Queue {
	k := slices.Index(clients, self)
	if k < 0 {
		return nil
	}
	return convention.AllocateAverage(queues, k, len(clients))
}

// Circle assigns queues round-robin. Java: AllocateMessageQueueAveragelyByCircle.
type Circle struct{}

// Allocate implements [Strategy].
func (Circle) Allocate(_, self string, queues []Queue, clients []string) []Queue {
	k := slices.Index(clients, self)
	if k < 0 {
		return nil
	}
	return convention.AllocateCircle(queues, k, len(clients))
}

// Fixed assigns the listed queues, regardless of other members. Java: AllocateMessageQueueByConfig.
type Fixed struct{ Queues []Queue }

// Allocate implements [Strategy]. Queues of other topics are left out.
func (f Fixed) Allocate(_, _ string, queues []Queue, _ []string) (share []Queue) {
	for _, q := range queues {
		if slices.Contains(f.Queues, q) {
			share = append(share, q)
		}
	}
	return share
}

// MachineRoom uses only brokers named "room@name" whose room is in the list, and divides their queues evenly
// (AllocateMessageQueueByMachineRoom).
type MachineRoom struct{ Rooms []string }

// Allocate implements [Strategy].
func (m MachineRoom) Allocate(_, self string, queues []Queue, clients []string) []Queue {
	k := slices.Index(clients, self)
	if k < 0 {
		return nil
	}
	var ours []Queue
	for _, q := range queues {
		if room, ok := roomOf(q.BrokerName); ok && slices.Contains(m.Rooms, room) {
			ours = append(ours, q)
		}
	}
	n, rest := len(ours)/len(clients), len(ours)%len(clients)
	share := slices.Clone(ours[k*n : (k+1)*n])
	if k < rest {
		share = append(share, ours[k+n*len(clients)])
	}
	return share
}

// roomOf parses "room@name". Like Java's split, it ignores trailing @ characters.
func roomOf(broker string) (string, bool) {
	part := strings.Split(strings.TrimRight(broker, "@"), "@")
	if len(part) != 2 {
		return "", false
	}
	return part[0], true
}

// NearbyRoom divides each room's queues among the members in that room. All members share the queues of rooms without
// members. Java: AllocateMachineRoomNearby.
type NearbyRoom struct {
	// Within divides the queues of one room. Default [Average].
	Within Strategy
	// QueueRoom and ClientRoom return the room of a queue and of a member. Both are required. "" is a valid room.
	QueueRoom  func(Queue) string
	ClientRoom func(id string) string
}

// Allocate implements [Strategy].
func (n NearbyRoom) Allocate(group, self string, queues []Queue, clients []string) (share []Queue) {
	if !slices.Contains(clients, self) {
		return nil
	}
	queuesIn, clientsIn := map[string][]Queue{}, map[string][]string{}
	var rooms []string
	for _, q := range queues {
		room := n.QueueRoom(q)
		if _, known := queuesIn[room]; !known {
			rooms = append(rooms, room)
		}
		queuesIn[room] = append(queuesIn[room], q)
	}
	for _, c := range clients {
		room := n.ClientRoom(c)
		clientsIn[room] = append(clientsIn[room], c)
	}
	own, within := n.ClientRoom(self), cmp.Or[Strategy](n.Within, Average{})
	share = within.Allocate(group, self, queuesIn[own], clientsIn[own])
	slices.SortFunc(rooms, route.CompareText)
	for _, room := range rooms {
		if len(clientsIn[room]) == 0 {
			share = append(share, within.Allocate(group, self, queuesIn[room], clients)...)
		}
	}
	return share
}

// ConsistentHash moves few queues when members come and go: each member has points on a ring, and a queue belongs to the
// next point (AllocateMessageQueueConsistentHash).
type ConsistentHash struct {
	// Points is the number of ring points per member. Default 10.
	Points int
}

// point is a position on the hash ring.
type point struct {
	hash   uint32
	client string
}

// Allocate implements [Strategy].
func (c ConsistentHash) Allocate(_, self string, queues []Queue, clients []string) (share []Queue) {
	if !slices.Contains(clients, self) {
		return nil
	}
	ring := c.ring(clients)
	for _, q := range queues {
		// at is the first point at or above the queue's hash.
		at, _ := slices.BinarySearchFunc(ring, ringHash(javaName(q)), func(p point, h uint32) int { return cmp.Compare(p.hash, h) })
		if ring[at%len(ring)].client == self {
			share = append(share, q)
		}
	}
	return share
}

// ring returns the points sorted by hash. On a collision the later point wins, as in Java.
func (c ConsistentHash) ring(clients []string) []point {
	const usual = 10
	n := c.Points
	if n <= 0 {
		n = usual
	}
	byHash := make(map[uint32]string, n*len(clients))
	for _, id := range clients {
		for i := range n {
			byHash[ringHash(id+"-"+strconv.Itoa(i))] = id
		}
	}
	ring := make([]point, 0, len(byHash))
	for h, id := range byHash {
		ring = append(ring, point{h, id})
	}
	slices.SortFunc(ring, func(a, b point) int { return cmp.Compare(a.hash, b.hash) })
	return ring
}

// ringHash returns the first four bytes of the MD5 sum.
func ringHash(s string) uint32 {
	sum := md5.Sum([]byte(s)) //nolint:gosec // Java uses MD5; this is not for security
	return binary.BigEndian.Uint32(sum[:])
}
