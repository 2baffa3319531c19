package peers

import (
	"net/netip"
	"slices"
	"time"
)

// With -c, mqadmin sends a change of the rules to all members, in any order, and stops at the first refusal. A follower passes its
// request to the leader, so the leader gets the same request three times. The second createUser would find that the user exists. And
// after administrators have changed their own password, the signature of the second request is wrong.
//
// So each change leaves a receipt. A request that has a receipt changes nothing, and succeeds once a majority has the rules.
// A receipt counts only while its entry is as the request has left it: after createUser and deleteUser, the same createUser runs again.
// Receipts travel with the rules, so a follower knows which requests to pass on despite their signature. They are not saved.
//
// It would be simpler to let followers answer with success and do nothing. But "deleteUser -b FOLLOWER" would then leave the user valid.

// Edit identifies a request that changes the rules. The zero value leaves no receipt, and is for a repetition.
type Edit struct {
	Request string     `json:"request"` // a digest of all of it, with its signature
	From    netip.Addr `json:"from"`
	Entry   string     `json:"entry"` // the account that it changes, if any
}

// receipt says that an edit was made.
type receipt struct {
	Edit
	Result string    `json:"result"` // see acl.File.Digest
	Until  time.Time `json:"until"`
}

// How long and how many receipts are kept. A tool needs its receipt for a few seconds.
const (
	receiptTime = 5 * time.Minute
	maxReceipts = 256
)

// addReceipt records an edit that is in force. The caller holds mu.
func (l *Link) addReceipt(e Edit) {
	if e.Request == "" {
		return
	}
	now := time.Now()
	kept := slices.DeleteFunc(slices.Clone(l.receipts), func(r receipt) bool { return r.Request == e.Request || now.After(r.Until) })
	kept = append(kept, receipt{e, l.opts.Rules.Digest(e.Entry), now.Add(receiptTime)})
	l.receipts = kept[max(0, len(kept)-maxReceipts):]
}

// Made reports whether a request has just changed the rules, and from which address it came.
func (l *Link) Made(request string) (from netip.Addr, made bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.receipts, func(r receipt) bool { return r.Request == request })
	if i < 0 {
		return netip.Addr{}, false
	}
	r := l.receipts[i]
	return r.From, time.Now().Before(r.Until) && r.Result == l.opts.Rules.Digest(r.Entry)
}
