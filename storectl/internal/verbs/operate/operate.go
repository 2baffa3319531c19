// Package operate holds the verbs that run and use brokers.
package operate

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verbs returns the verbs of this section. Register a new one here.
func Verbs(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		devVerb(a), namesrvVerb(a), brokerVerb(a), membersVerb(a), putVerb(a), sendVerb(a), consumeVerb(a), groupVerb(a), demoVerb(a), benchVerb(a),
	}
}
