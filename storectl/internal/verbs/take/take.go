// Package take holds the verbs that export, import and back up.
package take

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verbs returns the verbs of this section. Register a new one here.
func Verbs(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		exportVerb(a), importVerb(a), resendVerb(a), carveVerb(a), snapshotVerb(a), backupVerb(a), restoreVerb(a), followVerb(a), convertVerb(a),
	}
}
