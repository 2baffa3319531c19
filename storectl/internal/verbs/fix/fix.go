// Package fix holds the verbs that repair a store and clean it up.
package fix

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verbs returns the verbs of this section. Register a new one here.
func Verbs(a *cli.App) []*cobra.Command {
	return []*cobra.Command{rebuildVerb(a), swapVerb(a), repairVerb(a), recoverVerb(a), expireVerb(a), eraseVerb(a)}
}
