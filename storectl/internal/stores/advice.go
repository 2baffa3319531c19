package stores

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// ForAdvice describes a store for the commands that a verdict recommends.
func ForAdvice(a *cli.App, dir string, logDirs []string) remedy.Store {
	store := a.Store()
	store.Dir, store.LogDirs = dir, logDirs
	store.GuessSizes = func() map[string]int64 { return guessSizes(a.Verb.Context(), dir, logDirs) }
	return store
}

// guessSizes returns the sizes that recover needs because files were cut short and nothing shows their size.
func guessSizes(ctx context.Context, dir string, logDirs []string) map[string]int64 {
	o := &rocketstore.Options{LogDirs: logDirs, Recovery: recovery.Options{OnDamage: recovery.Skip}}
	guessed := map[string]int64{}
	for {
		way, _ := remedy.Find[remedy.Reopen](TryRecovery(ctx, dir, o))
		size := cli.SizeOptions(o)[way.Size]
		if size == nil || *size != 0 {
			return guessed
		}
		*size, guessed[string(way.Size)] = way.Bytes, way.Bytes
	}
}

// TryRecovery returns the error that recover would meet. It changes nothing.
func TryRecovery(ctx context.Context, dir string, o *rocketstore.Options) error {
	d, _, err := rocketstore.Plan(ctx, dir, o)
	if err == nil && d.Refused != nil {
		return d.Refused
	}
	return err
}

// WithRepairAdvice adds the way out to an error of a repair.
func WithRepairAdvice(err error) error {
	switch {
	case errors.Is(err, repair.ErrUnfinished):
		return remedy.Errorf("%w, with %v", err, remedy.FinishOrUndo())
	case errors.Is(err, rebuild.ErrInterrupted):
		return remedy.Errorf("%w: repeat that rebuild to resume it; or %v", err, remedy.Remedy{Action: remedy.Rebuild})
	}
	return err
}
