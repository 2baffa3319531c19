package broker

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// right is a set of permissions on a topic or group.
type right byte

const (
	rightPub right = 1 << iota
	rightSub
)

func (r right) String() string {
	return [...]string{"DENY", "PUB", "SUB", "PUB|SUB"}[r]
}

// account is an entry of plain_acl.yml.
type account struct {
	accessKey, secretKey       string
	white                      addresses
	admin                      bool
	defaultTopic, defaultGroup right
	topics, groups             map[string]right
}

// rules holds the content of plain_acl.yml. It is immutable; a reload replaces it.
type rules struct {
	white    addresses
	accounts map[string]*account
}

// acl holds the access rules and reloads them when their file changes.
type acl struct {
	file string

	mu      sync.Mutex
	current *rules
	checked time.Time // when the file was last checked
	changed time.Time // the modification time of the loaded file
	size    int64
	loads   int64 // since startup
}

// aclCheckInterval is the interval between checks of the file.
const aclCheckInterval = time.Second

// maxACLFile bounds the bytes of the file. An account takes a few hundred.
const maxACLFile = 16 << 20

// openACL reads the rules. An error names the file and the line.
func openACL(file string) (*acl, error) {
	a := &acl{file: file}
	return a, a.read()
}

func (a *acl) read() error {
	info, err := os.Stat(a.file)
	if err != nil {
		return err
	}
	r, _, err := a.parseFile()
	if err != nil {
		return err
	}
	a.current, a.changed, a.size = r, info.ModTime(), info.Size()
	a.loads++
	return nil
}

// parseFile returns the rules in the file, and its text.
func (a *acl) parseFile() (r *rules, text []byte, err error) {
	if text, err = safefile.ReadFile(a.file, maxACLFile); err != nil {
		return nil, nil, err
	}
	if r, err = parseRules(string(text)); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", a.file, err)
	}
	return r, text, nil
}

// rules returns the current rules. If the file cannot be read, it returns the previous rules and the error.
func (a *acl) rules(now time.Time) (*rules, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.checked) < aclCheckInterval {
		return a.current, nil
	}
	a.checked = now
	info, err := os.Stat(a.file)
	if err != nil || info.ModTime().Equal(a.changed) && info.Size() == a.size {
		return a.current, err
	}
	err = a.read()
	return a.current, err
}

// errDenied means that an account lacks a right.
var errDenied = errors.New("not permitted")

// permit checks a request's signature and the signer's rights. Errors match remoting.ErrSignature or errDenied, and
// never contain a secret key.
func (b *Broker) permit(c *remoting.Conn, req *remoting.Command) error {
	a, free := b.accountOf(c, req.Fields.Get(remoting.FieldAccessKey))
	if free {
		return nil
	}
	err := remoting.Verify(req, func(string) (string, bool) {
		if a == nil {
			return "", false
		}
		return a.secretKey, true
	})
	if err != nil {
		return err
	}
	n := b.needs(req)
	return a.allows(&n)
}

func peerAddr(c *remoting.Conn) netip.Addr {
	if a, err := netip.ParseAddrPort(c.RemoteAddr()); err == nil {
		return a.Addr().Unmap()
	}
	return netip.Addr{}
}

// need is one right that a request requires.
type need struct {
	name  string
	group bool
	right right
}

// needs holds all rights that a request requires.
type needs struct {
	admin bool
	list  []need
}

func (n *needs) topic(name string, r right) {
	if group, ok := strings.CutPrefix(name, systopic.RetryPrefix); ok {
		n.group(group) // a retry topic belongs to its group
		return
	}
	n.list = append(n.list, need{name, false, r})
}

func (n *needs) group(name string) { n.list = append(n.list, need{name, true, rightSub}) }

// needs returns the rights that a request requires. It also covers 37, 222, 320, 324 and 325, which 4.9.7 does not
// check.
func (b *Broker) needs(req *remoting.Command) (n needs) {
	f := req.Fields
	switch req.Code {
	case remoting.CreateTopic, remoting.DeleteTopicInBroker, remoting.UpdateBrokerConfig, remoting.CreateSubscriptionGroup,
		remoting.DeleteSubscriptionGroup, remoting.CloneGroupOffset, remoting.CleanExpiredQueues, remoting.CleanUnusedTopic, remoting.DeleteExpiredLog,
		remoting.CreateTopicList, remoting.CreateSubscriptionGroups, remoting.SetMessageRequestMode, remoting.UpdateGroupForbidden:
		n.admin = true
	case remoting.SendMessage, remoting.SendReplyMessage, remoting.SendMessageV2, remoting.SendBatchMessage, remoting.SendReplyMessageV2:
		if topic := f.Get(sendTopic.nameIn(req.Code)); topic != b.opts.TraceTopicName { // every account may send traces
			n.topic(topic, rightPub)
		}
	case remoting.RecallMessage:
		n.topic(f.Get("topic"), rightPub)
	case remoting.EndTransaction:
		n.topic(b.topicOfTransaction(f), rightPub)
	case remoting.PullMessage, remoting.LitePullMessage, remoting.UpdateConsumerOffset, remoting.QueryConsumerOffset:
		n.topic(f.Get("topic"), rightSub)
		n.group(f.Get("consumerGroup"))
	case remoting.InvokeResetOffset, remoting.InvokeConsumerStatus, remoting.QuerySubscription:
		n.topic(f.Get("topic"), rightSub)
		n.group(f.Get("group"))
	case remoting.QueryMessage, remoting.QueryConsumeQueue:
		n.topic(f.Get("topic"), rightSub)
	case remoting.ViewMessageByID:
		n.message(b, f.Reader().Int64("offset"))
	case remoting.ConsumerSendMessageBack:
		n.group(f.Get("group"))
		if len(b.archivesOf(f.Get("group"), f.Get("originTopic"))) == 0 { // otherwise only the handler finds the message
			n.message(b, f.Reader().Int64("offset"))
		}
	case remoting.ConsumeMessageDirectly:
		n.group(f.Get("consumerGroup"))
		if _, offset, err := message.ParseOffsetID(f.Get("msgId")); err == nil {
			n.message(b, offset)
		}
	case remoting.GetConsumerListByGroup, remoting.GetConsumerRunningInfo:
		n.group(f.Get("consumerGroup"))
	case remoting.GetSubscriptionGroup, remoting.QueryTopicsByConsumer:
		n.group(f.Get("group"))
	case remoting.ResumeCheckHalfMessage:
		n.admin = true
		if _, offset, err := message.ParseOffsetID(f.Get("msgId")); err == nil {
			n.message(b, offset)
		}
	case remoting.UnregisterClient:
		if group := f.Get("consumerGroup"); group != "" {
			n.group(group)
		}
	default:
		n = bodyNeeds(req)
		n.admin = accountOperation(req.Code) != nil
	}
	return n
}

// bodyNeeds returns the rights for requests that name their topics and groups in the body.
func bodyNeeds(req *remoting.Command) (n needs) {
	switch req.Code {
	case remoting.QueryAssignment:
		if a, err := readAssignment(req.Body); err == nil {
			n.topic(a.topic, rightSub)
			n.group(a.group)
		}
	case remoting.LockBatchQueues, remoting.UnlockBatchQueues:
		if l, err := readLocks(req.Body); err == nil { // the handler refuses an invalid body
			n.group(l.group)
		}
	case remoting.Heartbeat:
		h, err := readHeartbeat(req.Body)
		if err != nil {
			break
		}
		for _, c := range h.consumers {
			n.group(c.group)
			for topic := range c.subscriptions {
				n.topic(topic, rightSub)
			}
		}
	}
	return n
}

// topicOfTransaction returns the topic of the prepared message that request 37 refers to.
func (b *Broker) topicOfTransaction(f remoting.Fields) string {
	r := f.Reader()
	m, err := b.store.MessageAt(r.Int64("commitLogOffset"))
	if err != nil || r.Err() != nil {
		return "" // no such message: the account's default right applies
	}
	return sentTo(m.Topic, m.Properties)
}

// allows returns an error if the account lacks a right. An administrator has all rights, unless the account lists
// rights for topics or groups. As in RocketMQ, those lists and the defaults then apply.
func (a *account) allows(n *needs) error {
	if a.admin && len(a.topics)+len(a.groups) == 0 {
		return nil
	}
	if n.admin && !a.admin {
		return fmt.Errorf("%w: access key %q does not belong to an administrator", errDenied, a.accessKey)
	}
	for _, x := range n.list {
		has, kind := a.of(x.name, x.group), "topic"
		if x.group {
			kind = "group"
		}
		if has&x.right == 0 {
			return fmt.Errorf("%w: access key %q has %v, but not %v, on %s %q", errDenied, a.accessKey, has, x.right, kind, x.name)
		}
	}
	return nil
}

func (a *account) of(name string, group bool) right {
	table, has := a.topics, a.defaultTopic
	if group {
		table, has = a.groups, a.defaultGroup
	}
	if r, ok := table[name]; ok {
		return r
	}
	return has
}

// accountOf returns the account of an access key, nil if there is none. Free reports that the peer's address needs no rights.
func (b *Broker) accountOf(c *remoting.Conn, accessKey string) (a *account, free bool) {
	r := b.currentRules()
	peer := peerAddr(c)
	a = r.accounts[accessKey]
	return a, r.white.has(peer) || a != nil && a.white.has(peer)
}

func (b *Broker) currentRules() *rules {
	r, err := b.acl.rules(time.Now())
	if err != nil {
		b.opts.Logger.Error("cannot reload the access rules, keeping the previous ones", "file", b.acl.file, "err", err)
	}
	return r
}
