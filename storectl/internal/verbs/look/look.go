// Package look holds the verbs that inspect a store without changing it.
package look

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verbs returns the verbs of this section. Register a new one here.
func Verbs(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		identifyVerb(a), checkVerb(a), explainVerb(a), statVerb(a), topVerb(a), diffVerb(a), queuesVerb(a),
		indexVerb(a), txVerb(a), valuesVerb(a), planVerb(a), reportVerb(a), serveVerb(a),
	}
}
