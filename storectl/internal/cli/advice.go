package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Store describes the store of the running verb, for printing advice. It repeats the verb's sizes, because otherwise following one
// advice would undo the one before.
func (a *App) Store() remedy.Store {
	if a.Verb == nil {
		return remedy.Store{}
	}
	set := a.Verb.Flags()
	s := remedy.Store{NameOption: a.nameOption, Sizes: map[string]int64{}}
	s.LogDirs, _ = set.GetStringSlice("commitlog") // not every verb has these flags
	s.Dir, _ = set.GetString("store")
	if slices.Contains(strings.Fields(a.Verb.Use), "DIR") {
		s.Dir = set.Arg(0)
	}
	if info, err := os.Stat(s.Dir); err == nil {
		s.Archive = info.Mode().IsRegular()
	}
	for option := range SizeOptions(&rocketstore.Options{}) {
		if n, err := set.GetInt64(option.Flag()); err == nil && set.Changed(option.Flag()) {
			s.Sizes[string(option)] = n
		}
	}
	return s
}

// nameOption returns the flag for a Go option, or plain words if the running verb has no such flag.
func (a *App) nameOption(name string) string {
	option := remedy.Option(name)
	switch {
	case option == remedy.LogDirs && a.Verb.Name() == "broker":
		return "storePathCommitLog"
	case option == remedy.LogDirs || a.Verb.Flags().Lookup(option.Flag()) != nil:
		return "--" + option.Flag()
	}
	return strings.ReplaceAll(option.Flag(), "-", " ")
}

// SizeOptions returns the fields of o that hold the sizes of files, by option.
func SizeOptions(o *rocketstore.Options) map[remedy.Option]*int64 {
	return map[remedy.Option]*int64{
		"SegmentSize": &o.SegmentSize, "QueueSegmentSize": &o.QueueSegmentSize, "StateSegmentSize": &o.StateSegmentSize, "RedoSegmentSize": &o.RedoSegmentSize,
	}
}
