package flags

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/network"
)

// AddProtection adds the flags for the credentials of the HA port and the group's port.
func AddProtection(cmd *cobra.Command, p *network.Protection) {
	cmd.Flags().Func("ha-secret-file", "`path` of the file with the shared secret for the HA port and the group's port", setPath(&p.SecretFile))
	cmd.Flags().Func("ha-tls-dir", "instead of a secret: `path` of the folder with ca.crt, tls.crt and tls.key for mutual TLS", setPath(&p.TLSDir))
}

// setPath refuses an empty path, so that an unset shell variable does not turn a protection off.
func setPath(to *string) func(string) error {
	return func(path string) error {
		if path == "" {
			return errors.New("the path is empty")
		}
		*to = path
		return nil
	}
}
