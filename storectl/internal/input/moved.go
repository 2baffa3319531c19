package input

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// findMovedLog returns the log directories of a store that was moved or copied together with them, or nil. They lie where they
// did before, as seen from the store. It never returns the directories of the original, or a log that the queues contradict.
func findMovedLog(ctx context.Context, dir string) []string {
	if _, err := logdirs.List(dir, nil, nil); err == nil {
		return nil
	}
	marker, err := derive.LoadMarker(mappedfile.IOFS(os.DirFS(dir)))
	if err != nil || marker.Log == nil {
		return nil
	}
	here, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil
	}
	var logs []string
	for _, old := range slices.Concat(marker.Log.Dirs, marker.Log.ReadOnly) {
		relative, err := filepath.Rel(marker.Log.Store, resolved(old))
		log := filepath.Join(here, relative)
		if err != nil || !Exists(log) || IsSame(log, old) {
			return nil
		}
		logs = append(logs, log)
	}
	if !fitsQueues(ctx, dir, logs) {
		return nil
	}
	return logs
}

// resolved returns a path without the links in the part of it that still exists.
func resolved(name string) string {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		return target
	}
	if parent := filepath.Dir(name); parent != name {
		return filepath.Join(resolved(parent), filepath.Base(name))
	}
	return name
}

// fitsQueues reports whether the first records of a log are those that the store's queues expect there.
func fitsQueues(ctx context.Context, dir string, logs []string) bool {
	const enough = 16
	d, err := read.Open(storefs.WithLogDirs(os.DirFS(dir), logs))
	if err != nil {
		return false
	}
	fitting := 0
	for r, err := range d.WithoutKept().Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil || fitting == enough {
			break
		}
		if r.Damaged != "" || !r.SysFlag.Queued() {
			continue
		}
		u, ok, err := d.UnitAt(string(r.Topic), r.QueueID, r.QueueOffset)
		if err != nil || !ok || u.PhysicalOffset != r.PhysicalOffset || u.Size != r.Size {
			return false
		}
		fitting++
	}
	return fitting > 0
}

// UseMovedLog returns the directories of a log that has moved with its store, or nil, for a verb that only reads. It says that they are used.
func UseMovedLog(a *cli.App, dir string) []string {
	logs := findMovedLog(a.Verb.Context(), dir)
	if logs != nil {
		a.Remark(dir + " was moved or copied together with its log, and is read with --commitlog " + remedy.QuoteList(logs...))
	}
	return logs
}

// adviseMovedLog names the log that has moved with a store, for a verb that changes it. That verb then refuses the store.
func adviseMovedLog(a *cli.App, dir string) {
	if logs := findMovedLog(a.Verb.Context(), dir); logs != nil {
		a.Remark(dir + " was moved or copied together with its log; to use that log, add --commitlog " + remedy.QuoteList(logs...))
	}
}
