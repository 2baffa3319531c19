package consensus

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ProtectionState is how a member treats callers without credentials.
type ProtectionState string

// The states of protection.
const (
	ProtectionOff ProtectionState = "off" // it serves everybody
	// ProtectionSwitching means that the member has credentials, but has not yet seen them at all other members. It still
	// replicates with those, and tells everybody its status. Changes of members need credentials.
	ProtectionSwitching ProtectionState = "switching"
	ProtectionOn        ProtectionState = "on" // it refuses everybody without credentials, also after a restart
)

// protectedFile exists once the protection is on. Its content does not matter.
const protectedFile = layout.Protected

// guard is a member's state of protection.
type guard struct {
	keys     *protect.Keys      // nil without protection
	lenient  context.Context    // ends when the protection is on, and closes the unprotected connections
	enforce  context.CancelFunc // ends lenient
	proven   atomic.Pointer[[]string]
	refusals protect.Refusals
}

func (g *guard) state() ProtectionState {
	switch {
	case g.lenient.Err() != nil:
		return ProtectionOn
	case g.keys != nil:
		return ProtectionSwitching
	}
	return ProtectionOff
}

// isProven reports whether a member showed credentials when it was last asked.
func (g *guard) isProven(addr string) bool {
	proven := g.proven.Load()
	return proven != nil && slices.Contains(*proven, addr)
}

// wasProtected reports whether a directory has protectedFile. A failing disk counts as yes.
func wasProtected(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, protectedFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// loadProtection reads the credentials. Only a directory that has run without them switches gradually. Otherwise a
// stranger could pose as an unprotected leader to a member that has lost its disk.
func (m *Member) loadProtection() (err error) {
	if m.guard.keys, err = protect.Load(m.opts.Protection, m.opts.Logger); err != nil {
		return err
	}
	switch isNew, was := m.identity.ID == "", wasProtected(m.opts.Dir); {
	case m.guard.keys == nil && was && !isNew:
		return fmt.Errorf("this member's group is protected: set haSecretFile or haTLSDir; to end the protection, stop all members and delete %s in each",
			filepath.Join(m.opts.Dir, protectedFile))
	case m.guard.keys == nil:
		return nil
	case was || isNew:
		m.guard.enforce()
	}
	host, _, _ := net.SplitHostPort(m.opts.Self) // withDefaults has checked it
	return m.guard.keys.CheckMember(host)
}

func (m *Member) saveProtected() error {
	return m.withFiles(func(fsys mappedfile.FS) error {
		return safefile.Replace(fsys, protectedFile, []byte("This member refuses callers without credentials.\n"), filePerm)
	})
}

// checkExposure refuses an unprotected port that other machines could reach.
func (m *Member) checkExposure(ip string) error {
	if own, _ := netip.ParseAddr(ip); m.guard.keys != nil || own.Unmap().IsLoopback() {
		return nil
	}
	return fmt.Errorf("on %s, other machines could read all messages and remove members: %s", ip, protect.Advice)
}

// finishSwitching turns the protection on once all members have credentials.
func (m *Member) finishSwitching() {
	var warned time.Time
	for ; m.guard.state() == ProtectionSwitching && m.ctx.Err() == nil; wait.For(m.ctx, m.pollEvery()) {
		if lacking := m.findUnprotected(); len(lacking) > 0 {
			if time.Since(warned) > repeatAfter {
				warned = time.Now()
				m.opts.Logger.Warn("the group's port is not protected yet: restart the other members with the same credentials, or remove them",
					"members", strings.Join(lacking, ","))
			}
			continue
		}
		if err := m.saveProtected(); err != nil {
			m.fail(err)
			return
		}
		m.guard.enforce()
		m.opts.Logger.Info("the group's port is protected: callers without credentials are refused from now on")
	}
}

// memberAddrs returns the addresses in the list of peers and in raft's configuration. Either may be ahead of the other.
func (m *Member) memberAddrs() []string {
	addrs := slices.Clone(m.current().Peers)
	if addrs == nil {
		addrs = slices.Clone(m.opts.Peers)
	}
	return append(addrs, hostPorts(m.servers())...)
}

// findUnprotected returns the members that are silent or show no credentials.
func (m *Member) findUnprotected() []string {
	var proven []string
	all := m.memberAddrs()
	for addr, s := range m.survey(m.ctx, all) {
		if s.Protection == ProtectionOff {
			continue
		}
		proven = append(proven, addr)
		if s.Role.takesEntries() && s.Applied > 0 { // it may know of a newer member
			for _, p := range s.Peers {
				all = append(all, p.Addr)
			}
		}
	}
	m.guard.proven.Store(&proven)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), m.guard.isProven)
}

// checkUnprotected decides on a request that came without credentials.
func (m *Member) checkUnprotected(from netip.Addr, verb string) error {
	switch state := m.guard.state(); {
	case state == ProtectionOff:
		return nil
	case state == ProtectionOn, verb == verbAdd, verb == verbRemove, verb == verbTransfer:
		return protect.ErrMissing
	case verb == verbStatus, verb == verbVerify, len(m.opts.Allowed) > 0, m.mayBeUnprotectedMember(from):
		return nil
	}
	return fmt.Errorf("%w; if %s is a member that connects from another address than its own, list the members in haAllowedAddresses",
		protect.ErrMissing, from)
}

// mayBeUnprotectedMember reports whether an address belongs to a member that has not shown credentials.
func (m *Member) mayBeUnprotectedMember(from netip.Addr) bool {
	ctx, cancel := context.WithTimeout(m.ctx, replyTimeout)
	defer cancel()
	return slices.ContainsFunc(append(m.memberAddrs(), m.opts.Peers...), func(addr string) bool {
		if addr == m.opts.Self || m.guard.isProven(addr) {
			return false
		}
		host, _, _ := net.SplitHostPort(addr)
		ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name matches nobody
		return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
			bothLocal := ip.IsLoopback() && from.IsLoopback()
			return ip.Unmap().WithZone("") == from || bothLocal
		})
	})
}
