package clients

import (
	"hash/maphash"
	"slices"
)

// A client chooses its id, and others can learn it. So an id is only a name within an account.
//
// In a consumer group, the first account keeps an id while it is a member; see [Registry.JoinConsumer]. Any account may join any
// producer group, so there a refusal would let a stranger lock a producer out. All claims stand instead, and each reply finds its
// account. A reply names only a client id and a correlation id, so the registry remembers whose request had those two. The request
// may have gone through another broker. Then the replier's own account comes first. If it has no claim, and
// several others have, the broker refuses the reply.

// claim is a connection's use of a client id in producer groups.
type claim struct {
	Member     // as of its last heartbeat
	groups int // in which the connection has the id
}

// indexOfClaim returns the position of a member's claim in the list of its id, or -1.
func (r *Registry) indexOfClaim(m *Member) int {
	return slices.IndexFunc(r.claims[m.ID], func(c claim) bool { return c.Session == m.Session && c.Owner.Account == m.Owner.Account })
}

// addClaim counts one more group for a producer. A client that only pops cannot get replies.
func (r *Registry) addClaim(m *Member) {
	switch i := r.indexOfClaim(m); {
	case m.Pops:
	case i < 0:
		r.claims[m.ID] = append(r.claims[m.ID], claim{*m, 1})
	default:
		c := &r.claims[m.ID][i]
		*c = claim{*m, c.groups + 1}
	}
}

// dropClaim reverses addClaim. The member may be nil.
func (r *Registry) dropClaim(m *Member) {
	if m == nil || m.Pops {
		return
	}
	list, i := r.claims[m.ID], r.indexOfClaim(m)
	list[i].groups--
	switch {
	case list[i].groups > 0:
	case len(list) == 1:
		delete(r.claims, m.ID)
	default:
		r.claims[m.ID] = slices.Delete(list, i, i+1)
	}
}

// maxRequests is how many of its latest requests the registry remembers for each account.
const maxRequests = 4096

// requests holds the accounts of the latest messages that ask for a reply, by a hash of their two ids.
type requests struct {
	seed     maphash.Seed
	accounts map[uint64]string
	latest   map[string][]uint64 // by account, oldest first
}

func (q *requests) keyOf(id, correlation string) uint64 {
	return maphash.Comparable(q.seed, [2]string{id, correlation})
}

// AddRequest records that an account has sent a message that asks for a reply to a client id. It ignores a copy of a known request,
// and an account without that id, which only forwards the message.
func (r *Registry) AddRequest(account, id, correlation string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q, key := &r.requests, r.requests.keyOf(id, correlation)
	_, known := q.accounts[key]
	if known || !slices.ContainsFunc(r.claims[id], func(c claim) bool { return c.Owner.Account == account }) {
		return
	}
	latest := q.latest[account]
	if len(latest) == maxRequests {
		delete(q.accounts, latest[0])
		latest = latest[1:]
	}
	q.accounts[key], q.latest[account] = account, append(latest, key)
}

// Requesters returns the producers that a reply may be meant for, the most likely one first. Replier is the account of its sender.
func (r *Registry) Requesters(id, correlation, replier string) []Member {
	r.mu.RLock()
	defer r.mu.RUnlock()
	account, known := r.requests.accounts[r.requests.keyOf(id, correlation)]
	if !known {
		account = replier
	}
	var own, others []Member
	for _, c := range r.claims[id] {
		if c.Owner.Account == account {
			own = append(own, c.Member)
		} else if !known {
			others = append(others, c.Member)
		}
	}
	slices.Reverse(own) // a client's earlier connection may be dead
	return append(own, others...)
}
