package flags

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/network"
)

// AddProtection adds the flags for the credentials of the HA port and the group's port.
func AddProtection(cmd *cobra.Command, p *network.Protection) {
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
