package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// aclSetting returns aclEnable. It is empty if nobody has decided, so that a printed file does not decide either.
func aclSetting() setting {
	s := decision("aclEnable", func(o *Options) *bool { return &o.ACL }, func(o *Options) *bool { return &o.NoACL })
	return printedAs("", func(o *Options) bool { return !o.ACL && !o.NoACL }, s)
}

// wantsRules reports whether an option asks for access control.
func (o *Options) wantsRules() bool { return o.ACL || o.ACLFile != "" || o.aclBelowHome != "" }

// checkAccess refuses protections that are set only in part, and open ports that nobody has asked for.
func (o *Options) checkAccess() (errs []error) {
	switch {
	case o.ACL && o.NoACL:
		errs = append(errs, errors.New("access rules are named (aclFile, ACLFile), but aclEnable=false (NoACL) turns them off: remove one of the two"))
	case o.ACL && o.ACLFile == "":
		errs = append(errs, errors.New("ACL (aclEnable) needs ACLFile (aclFile), the path of a plain_acl.yml"))
	}
	if _, err := remoting.TLSModeOf(&o.TLS, remoting.TLSDisabled); err != nil {
		errs = append(errs, err)
	}
	hosts := []string{o.BindAddress}
	if o.GRPC != nil {
		hosts = append(hosts, o.GRPCBindAddress)
	}
	for _, host := range hosts {
		ip, err := netip.ParseAddr(host)
		if err != nil {
			continue // a host name is checked once the port is open
		}
		if err := o.checkReach(ip); err != nil {
			return append(errs, err)
		}
	}
	return errs
}

// checkReach refuses an address beyond loopback, unless the options say who may use it.
func (o *Options) checkReach(ip netip.Addr) error {
	ip = ip.Unmap()
	if o.ACL || o.NoACL || ip.IsLoopback() {
		return nil
	}
	return fmt.Errorf(`on %s, other machines could read and delete all messages: add one of these lines to the settings, or pass it with --set
    aclFile=plain_acl.yml
    aclEnable=false
The first names your access rules, and the second serves everybody. In Go, set Options.ACLFile or Options.NoACL`, ip)
}

// checkListener is checkReach for an open port. Listeners other than TCP, such as Unix sockets, count as local.
func (o *Options) checkListener(addr net.Addr) error {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return nil
	}
	return optionsError([]error{o.checkReach(tcp.AddrPort().Addr())})
}

// restrictsClients reports whether the client port has a protection, which the other ports must not bypass.
func (o *Options) restrictsClients() bool {
	mode, _ := remoting.TLSModeOf(&o.TLS, remoting.TLSDisabled) // checkAccess reports the error
	return o.wantsRules() || o.Hooks.Before != nil || mode == remoting.TLSEnforcing
}

// openRules returns the access rules, or nil.
func (o *Options) openRules() (rules *acl.File, err error) {
	if err = o.adoptUsers(); err == nil && o.ACL {
		rules, err = acl.Open(o.ACLFile)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w; correct aclFile, or write that file as docs/operate/access.md shows", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: access rules: %w", ErrOptions, err)
	}
	if rules != nil {
		for _, u := range rules.Unknown() {
			o.Logger.Warn("an unknown right counts as DENY: write DENY, PUB, SUB or PUB|SUB",
				"aclFile", o.ACLFile, "line", u.Line, "accessKey", u.AccessKey, "field", u.Field, "found", u.Text)
		}
	}
	return rules, nil
}

// storedRules returns the path of the rules inside the store, or "" if that has neither them nor users of ACL 2.0.
func (o *Options) storedRules() string {
	for _, name := range []string{layout.AccessRules, layout.UsersDatabase} {
		if _, err := os.Stat(filepath.Join(o.Dir, name)); o.Dir != "" && err == nil {
			return filepath.Join(o.Dir, layout.AccessRules)
		}
	}
	return ""
}

// adoptUsers makes sure that the store's users of ACL 2.0 are in ACLFile, or warns that they are not in force.
func (o *Options) adoptUsers() error {
	file := o.storedRules()
	if file == "" {
		return nil
	}
	found, unread := access.Read(mappedfile.IOFS(os.DirFS(o.Dir)))
	text, err := safefile.ReadFile(file, layout.Limit(layout.AccessRules))
	missing := errors.Is(err, fs.ErrNotExist)
	if !o.ACL || !samePlace(o.ACLFile, file) {
		if unread != nil || found.Users > 0 || !missing {
			o.Logger.Warn("the store's users and rules of ACL 2.0 are not in force: set aclEnable=true and this aclFile", "aclFile", file)
		}
		return nil
	}
	switch {
	case unread != nil:
		return fmt.Errorf("%w; restore the folder, or name other rules in aclFile", unread)
	case missing && found.Users == 0:
		return fmt.Errorf("%s has no users: set aclFile to the path of a plain_acl.yml", layout.UsersDatabase)
	case missing:
		for _, lost := range found.Lost {
			o.Logger.Warn("a part of ACL 2.0 cannot be carried over", "reason", lost)
		}
		o.Logger.Info("writing the users of ACL 2.0 to the access rules", "users", found.Users, "aclFile", file)
		return safefile.WriteFile(file, found.Text, 0o600)
	case err != nil:
		return err
	}
	return found.CheckCurrent(text)
}

// samePlace reports whether two paths name one file, which need not exist.
func samePlace(a, b string) bool {
	dirA, errA := os.Stat(filepath.Dir(a))
	dirB, errB := os.Stat(filepath.Dir(b))
	return errA == nil && errB == nil && os.SameFile(dirA, dirB) && filepath.Base(a) == filepath.Base(b)
}
