package flags

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// AddLogDirs adds the flag that names the directories of the commit log.
func AddLogDirs(cmd *cobra.Command, dirs *[]string) {
	cmd.Flags().StringSliceVar(dirs, "commitlog", nil,
		"commit log directories outside DIR, separated by commas (storePathCommitLog)")
}

// AddTiered adds --tiered to a verb that opens an existing store. The broker has its own, which overrides a setting.
func AddTiered(a *cli.App, verb *cobra.Command) {
	if f := verb.Flags(); f.Lookup("commitlog") != nil && verb.Name() != "broker" && verb.Name() != "import" {
		f.StringVar(&a.Tiered, "tiered", "", "folder of tiered storage, if it is outside DIR (tieredStoreFilePath)")
	}
}
