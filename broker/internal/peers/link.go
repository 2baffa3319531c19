// Package peers passes an administrator's changes of access rules and settings to the other brokers of a group, and reports
// where the members differ.
//
// Each change of the rules gets a higher version, and succeeds once a majority has saved it. Members compare their versions
// every second, and take the newest rules. A new leader does so with a majority before it serves, and so does a follower.
// Rules hold secrets, so they travel only between protected members. While a group switches its protection on, they cannot be changed.
//
// A change of settings goes once to each running member, which treats it as its own.
package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/consensus"
)

// Options connect a link to its member.
type Options struct {
	Dir      string    // of the store
	Rules    *acl.File // nil without access control
	Status   func() consensus.Status
	Settings func() map[string]string                                                        // the live ones, by name
	Follow   func(properties string) error                                                   // applies the leader's change of settings
	Ask      func(ctx context.Context, addr string, request []byte) (answer []byte, _ error) // is called only after Status
	Logger   *slog.Logger
}

// Link is one member's side of these exchanges.
type Link struct {
	opts      Options
	differs   atomic.Pointer[string]
	confirmed atomic.Pointer[time.Time] // when a majority last had no newer rules
	editing   sync.Mutex                // held by ChangeRules; before mu

	mu             sync.Mutex // held while the rules change
	version, saved version    // of the rules in force, and of those in the file
	receipts       []receipt  // replaced, never changed
}

// New returns the link of a member that has yet to start.
func New(o Options) *Link {
	l := &Link{opts: o}
	l.differs.Store(new(string))
	return l
}

// letter is a request or an answer.
type letter struct {
	Version  version   `json:"version"`
	Rules    []byte    `json:"rules,omitempty"`    // only if the other side has an older version
	Receipts []receipt `json:"receipts,omitempty"` // only with Rules
	Change   string    `json:"change,omitempty"`   // properties from the leader; such a request has nothing else

	// Only in an answer.
	Fingerprint string            `json:"fingerprint,omitempty"` // of the rules; empty without access control
	Settings    map[string]string `json:"settings,omitempty"`
	Failure     string            `json:"failure,omitempty"` // why the change is not applied, or the rules are not saved
}

// Differs describes how the other members differ from this one.
func (l *Link) Differs() string { return *l.differs.Load() }

// Answer handles the request of another member.
func (l *Link) Answer(request []byte, protected bool) []byte {
	var in, out letter
	err := json.Unmarshal(request, &in)
	switch {
	case err != nil:
	case in.Change != "":
		err = l.opts.Follow(in.Change)
	default:
		out, err = l.trade(&in, protected)
		out.Settings = l.opts.Settings()
	}
	if err != nil {
		out.Failure = err.Error()
	}
	text, _ := json.Marshal(out) // plain data cannot fail
	return text
}

func (l *Link) ask(ctx context.Context, addr string, request *letter) (answer letter, err error) {
	text, _ := json.Marshal(request) // plain data cannot fail
	if text, err = l.opts.Ask(ctx, addr, text); err == nil {
		err = json.Unmarshal(text, &answer)
	}
	return answer, err
}

// reply is what has come of a call to another member.
type reply struct {
	consensus.Peer
	letter
	err error
}

func (r *reply) failure() error {
	if r.err == nil && r.Failure != "" {
		return errors.New(r.Failure)
	}
	return r.err
}

// How long a call may take. Tools wait at least three seconds for a change.
const changeTime, backgroundTime = 2 * time.Second, 10 * time.Second

// callOthers calls all other members at once, and yields their replies as they come.
func callOthers(ctx context.Context, s *consensus.Status, limit time.Duration, call func(context.Context, string) (letter, error)) iter.Seq[*reply] {
	return func(yield func(*reply) bool) {
		var calls sync.WaitGroup
		defer calls.Wait()
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		replies, n := make(chan *reply, len(s.Peers)), 0
		for _, p := range s.Peers {
			if p.Addr != s.Addr {
				n++
				calls.Go(func() {
					answer, err := call(ctx, p.Addr)
					replies <- &reply{p, answer, err}
				})
			}
		}
		for range n {
			if !yield(<-replies) {
				return
			}
		}
	}
}

// PassSettings gives a change of settings to the other members. The warning names those that lack it.
func (l *Link) PassSettings(ctx context.Context, properties string) (warning string) {
	pass := func(ctx context.Context, addr string) (letter, error) {
		return l.ask(ctx, addr, &letter{Change: properties})
	}
	var lacking []string
	for r := range callOthers(ctx, new(l.opts.Status()), changeTime, pass) {
		if err := r.failure(); err != nil {
			lacking = append(lacking, fmt.Sprintf("%s (%v)", r.Addr, err))
		}
	}
	if len(lacking) == 0 {
		return ""
	}
	return l.warn("the change has not reached " + strings.Join(lacking, " and ") + ": repeat it later, or edit the settings there")
}

func (l *Link) warn(text string) string {
	l.opts.Logger.Warn("not all members have a change", "answer", text)
	return text
}
