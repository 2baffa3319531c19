// Package share divides the limits that the clients of a server have in common, so that no client can shut the others out.
//
// A limit is a common room, which goes to whoever comes first. One owner may fill it all. Each owner also has a small reserve
// above the limit, which nobody else can use. The invariants of a [Ledger] are:
//
//   - No owner holds more than the limit, so an owner that fills the room alone gets nothing from its reserve.
//   - The sum is at most the limit, a reserve for each account, and [AddressReserves] reserves for all addresses together.
//
// For example, take a limit of 100 and a reserve of 4. Account a takes 100, and is refused the next. Account b still gets 4.
// When b gives one back, that frees its reserve, so a cannot take it.
//
// Equal parts would be simpler, but most servers have one busy owner, which needs the whole limit.
package share

import (
	"net/netip"
	"sync"
	"sync/atomic"
)

// Owner is an account, or else the address of a client that needs none. The zero Owner has no reserve.
type Owner struct {
	Account string
	Address netip.Addr
}

// At returns the owner for a client without an account.
func At(peer netip.AddrPort) Owner { return Owner{Address: peer.Addr()} }

// Reserve is what each owner may hold above a limit, in the limit's unit.
type Reserve int64

// The reserves of all limits. docs/operate/access.md states them.
const (
	Connections   Reserve = 16
	Requests      Reserve = 64
	Sends         Reserve = 64
	Waiting       Reserve = 512 // a pull consumer waits once for each queue
	Topics        Reserve = 10
	Groups        Reserve = 10
	WorkQueues    Reserve = 32
	Recalls       Reserve = 4
	ClientBytes   Reserve = 1 << 20 // of gRPC clients, of subscriptions, and of parsed filters
	TransferBytes Reserve = 8 << 20 // of requests or answers; a body of 4 MiB fits
)

// AddressReserves is how many reserves all addresses have together. An operator lists the accounts, but addresses are countless.
const AddressReserves = 64

// Ledger counts what the owners hold of one limit. The zero value is empty. All methods may be called from many goroutines.
// They allocate only when more owners hold something than ever before.
type Ledger struct {
	used atomic.Int64 // written under mu

	mu        sync.Mutex
	first     Owner // it stays out of the map, which is most of the cost in BenchmarkTakeAndGive
	ofFirst   holding
	owners    map[Owner]holding // the others
	reserved  int64             // the part of used that is in reserves
	addresses int64             // the part of reserved that addresses hold
}

type holding struct{ all, reserved int64 }

// Used returns what all owners hold.
func (l *Ledger) Used() int64 { return l.used.Load() }

// Reserved returns how much of its reserve an owner uses.
func (l *Ledger) Reserved(o Owner) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.holdingOf(o).reserved
}

// Take adds n to what an owner holds, and reports whether there was room. For a negative n it gives back, and always succeeds.
func (l *Ledger) Take(o Owner, n, limit int64, r Reserve) bool {
	if n <= 0 {
		l.Give(o, -n)
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h, room := l.holdingOf(o), max(limit-(l.used.Load()-l.reserved), 0)
	above := max(n-room, 0)
	if h.all+n > limit || above > max(l.leftOf(r, o, h), 0) {
		return false
	}
	l.add(o, h, n, above)
	return true
}

// leftOf returns how much of its reserve an owner can still use. The caller holds mu.
func (l *Ledger) leftOf(r Reserve, o Owner, h holding) int64 {
	left := int64(r) - h.reserved
	switch {
	case o.Account != "":
		return left
	case o.Address.IsValid():
		return min(left, AddressReserves*int64(r)-l.addresses)
	}
	return 0
}

// Give reverses Take. It frees the owner's reserve first.
func (l *Ledger) Give(o Owner, n int64) {
	if n == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.holdingOf(o)
	l.add(o, h, -n, -min(n, h.reserved))
}

// Restore counts what an owner has taken earlier, whatever the limit is now.
func (l *Ledger) Restore(o Owner, n int64, inReserve bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var reserved int64
	if inReserve {
		reserved = n
	}
	l.add(o, l.holdingOf(o), n, reserved)
}

// holdingOf returns what an owner holds. The caller holds mu.
func (l *Ledger) holdingOf(o Owner) holding {
	if o == l.first {
		return l.ofFirst
	}
	return l.owners[o]
}

// add changes an owner's holding h. The caller holds mu.
func (l *Ledger) add(o Owner, h holding, n, reserved int64) {
	l.used.Add(n)
	l.reserved += reserved
	if o.Account == "" {
		l.addresses += reserved
	}
	if h.all == 0 && l.ofFirst.all == 0 {
		l.first = o
	}
	h = holding{h.all + n, h.reserved + reserved}
	switch {
	case o == l.first:
		l.ofFirst = h
	case h.all == 0:
		delete(l.owners, o)
	case l.owners == nil:
		l.owners = map[Owner]holding{o: h}
	default:
		l.owners[o] = h
	}
}
