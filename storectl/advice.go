package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/repair"
)

// store describes the store of the running verb, for printing advice. It repeats the verb's sizes, because otherwise following one
// advice would undo the one before.
func (a *app) store() remedy.Store {
	if a.verb == nil {
		return remedy.Store{}
	}
	flags := a.verb.Flags()
	s := remedy.Store{NameOption: a.nameOption, Sizes: map[string]int64{}}
	s.LogDirs, _ = flags.GetStringSlice("commitlog") // not every verb has these flags
	if s.Dir, _ = flags.GetString("store"); slices.Contains(strings.Fields(a.verb.Use), "DIR") {
		s.Dir = flags.Arg(0)
	}
	for option := range sizeOptions(&rocketstore.Options{}) {
		if n, err := flags.GetInt64(option.Flag()); err == nil && flags.Changed(option.Flag()) {
			s.Sizes[string(option)] = n
		}
	}
	return s
}

// nameOption returns the flag for a Go option, or plain words if the running verb has no such flag.
func (a *app) nameOption(name string) string {
	option := remedy.Option(name)
	switch {
	case option == remedy.LogDirs && a.verb.Name() == "broker":
		return "storePathCommitLog"
	case option == remedy.LogDirs || a.verb.Flags().Lookup(option.Flag()) != nil:
		return "--" + option.Flag()
	}
	return strings.ReplaceAll(option.Flag(), "-", " ")
}

func sizeOptions(o *rocketstore.Options) map[remedy.Option]*int64 {
	return map[remedy.Option]*int64{
		"SegmentSize": &o.SegmentSize, "QueueSegmentSize": &o.QueueSegmentSize, "StateSegmentSize": &o.StateSegmentSize, "RedoSegmentSize": &o.RedoSegmentSize,
	}
}

// guessSizes returns the sizes that recover needs because files were cut short and nothing shows their size.
func guessSizes(ctx context.Context, dir string, logDirs []string) map[string]int64 {
	o := &rocketstore.Options{LogDirs: logDirs, Recovery: recovery.Options{OnDamage: recovery.Skip}}
	guessed := map[string]int64{}
	for {
		way, _ := remedy.Find[remedy.Reopen](tryRecovery(ctx, dir, o))
		size := sizeOptions(o)[way.Size]
		if size == nil || *size != 0 {
			return guessed
		}
		*size, guessed[string(way.Size)] = way.Bytes, way.Bytes
	}
}

// tryRecovery returns the error that recover would meet. It changes nothing.
func tryRecovery(ctx context.Context, dir string, o *rocketstore.Options) error {
	d, _, err := rocketstore.Plan(ctx, dir, o)
	if err == nil && d.Refused != nil {
		return d.Refused
	}
	return err
}

// afterRepair returns what to do after a repair. It recommends recover only if recover would accept the store.
func (a *app) afterRepair(ctx context.Context, dir string, o *rocketstore.Options, j *repair.Journal) string {
	if j.State == repair.Done && (j.Kind == "cut" || j.Kind == "skip") {
		if err := tryRecovery(ctx, dir, o); refusal(err) {
			return "another problem remains: " + a.refusalRow(err).Text
		}
	}
	return a.store().Fill(j.Next)
}

// withRepairAdvice adds the way out to an error of a repair.
func withRepairAdvice(err error) error {
	switch {
	case errors.Is(err, repair.ErrUnfinished):
		return remedy.Errorf("%w, with %v", err, remedy.FinishOrUndo())
	case errors.Is(err, inspect.ErrInterrupted):
		return remedy.Errorf("%w: repeat that rebuild to resume it; or %v", err, remedy.Remedy{Action: remedy.Rebuild})
	}
	return err
}

// adviceForFile returns the way out when opening refuses a log, queue or index file, unless the error has its own.
func (a *app) adviceForFile(c *mappedfile.CorruptError) string {
	_, advised := remedy.Find[remedy.Phrase](c)
	switch top, _, below := strings.Cut(c.File, "/"); {
	case !below || advised:
	case top == recovery.CommitLogDir, top == recovery.QueueDir, top == recovery.IndexDir, top == "transaction":
		return "; " + remedy.Run("check").TextFor(a.store()) + " names the repair"
	}
	return ""
}
