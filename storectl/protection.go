package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/replicated"
)

// protectionFlags adds the flags for the credentials of the HA port and the group's port.
func protectionFlags(cmd *cobra.Command, p *replicated.Protection) {
	cmd.Flags().Var((*pathFlag)(&p.SecretFile), "ha-secret-file", "the file with the shared secret for the HA port and the group's port")
	cmd.Flags().Var((*pathFlag)(&p.TLSDir), "ha-tls-dir", "instead of a secret: the folder with ca.crt, tls.crt and tls.key for mutual TLS")
}

// pathFlag refuses an empty path, so that an unset shell variable does not turn a protection off.
type pathFlag string

// String implements pflag.Value.
func (f *pathFlag) String() string { return string(*f) }

// Type implements pflag.Value.
func (f *pathFlag) Type() string { return "path" }

// Set implements pflag.Value.
func (f *pathFlag) Set(path string) error {
	if path == "" {
		return errors.New("the path is empty")
	}
	*f = pathFlag(path)
	return nil
}

// remarkOnProtection names the members whose protection is not on, if the command or any member has credentials.
func (a *app) remarkOnProtection(rows []memberRow, own replicated.Protection) {
	var open []string
	for _, r := range rows {
		if r.Protection == replicated.ProtectionOff || r.Protection == replicated.ProtectionSwitching {
			open = append(open, fmt.Sprintf("%s is %s", r.Addr, r.Protection))
		}
	}
	switching := slices.ContainsFunc(rows, func(r memberRow) bool { return r.Protection == replicated.ProtectionSwitching })
	if len(open) > 0 && (switching || own != replicated.Protection{}) {
		a.remark("the group is not protected until all members run with the same credentials: the protection of " + strings.Join(open, ", "))
	}
}
