// Package find holds the verbs that find messages.
package find

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verbs returns the verbs of this section. Register a new one here.
func Verbs(a *cli.App) []*cobra.Command {
	return []*cobra.Command{catVerb(a), getVerb(a), whyVerb(a), pendingVerb(a), traceVerb(a), tailVerb(a)}
}
