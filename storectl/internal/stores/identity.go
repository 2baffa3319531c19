package stores

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// PrintIdentity prints what identify has found as text. The lines of moreSettings follow the sizes for broker.conf.
func PrintIdentity(a *cli.App, id *identify.Identity, moreSettings ...string) {
	a.Labeled("line", "%s: %s", id.Line, id.Why)
	if id.Clean {
		a.Labeled("stopped", "cleanly (there is no abort file)")
	} else {
		a.Labeled("stopped", "not cleanly, or still running (the abort file exists)")
	}
	l := id.CommitLog
	a.Labeled("commit log", "%d files of %d bytes, offsets %d to %d, %d records (%d damaged)", l.Files, id.Sizes.CommitLog, l.Start, l.End, l.Records, l.Damaged)
	a.Labeled("stored", "%s to %s", cli.Clock(l.FirstStoreTime), cli.Clock(l.LastStoreTime))
	x := id.Index
	a.Labeled("index", "%d files of %d slots and %d entries, %d keys, %s to %s", x.Files, id.Sizes.IndexSlots, id.Sizes.IndexEntries, x.Entries,
		cli.Clock(x.FirstStoreTime), cli.Clock(x.LastStoreTime))
	if s := id.Sizes; s.Queue > 0 {
		a.Labeled("queue files", "%d bytes", s.Queue)
	}
	if s := id.Sizes; s.Extension > 0 {
		a.Labeled("extensions", "files of %d bytes", s.Extension)
	}
	if s := id.Sizes; s.BatchQueue > 0 {
		a.Labeled("batch queues", "files of %d bytes", s.BatchQueue)
	}
	if t := id.Transactions; t != nil {
		a.Labeled("transactions", "state table: files of %d bytes, %d records, %d still prepared", id.Sizes.StateTable, t.Records, t.Prepared)
		a.Labeled("", "redo log: files of %d bytes, %d units", id.Sizes.RedoLog, t.RedoUnits)
	}
	if c := id.Checkpoint; c != nil {
		a.Labeled("checkpoint", "log %s, queues %s, index %s, confirmed offset %d", cli.Clock(c.Physic), cli.Clock(c.Logics), cli.Clock(c.Index), c.ConfirmOffset)
	}
	for _, m := range id.Modes {
		a.Labeled("mode", "%s: %s", m.Path, m.What)
	}
	for _, r := range id.Recognised {
		a.Labeled("also has", "%s: %s", r.Path, r.What)
	}
	for _, name := range id.Other {
		a.Labeled("unknown", "%s", name)
	}
	if len(id.BrokerConf) > 0 {
		a.Labeled("broker.conf", "RocketMQ needs these lines to open the store:")
	}
	for _, name := range slices.Sorted(maps.Keys(id.BrokerConf)) {
		a.Labeled("", "%s=%d", name, id.BrokerConf[name])
	}
	for _, line := range moreSettings {
		a.Labeled("", "%s", line)
	}
	t := a.Table(cli.Left("TOPIC", 32), cli.Right("QUEUE", 5), cli.Right("RECORDS", 10), cli.Right("UNITS", 10),
		cli.Right("MIN", 10), cli.Right("MAX", 10), cli.Left("", 0))
	for _, q := range id.Queues {
		state := ""
		if q.Deleted {
			state = "deleted"
		}
		t.Add(nil, q.Topic, q.QueueID, q.Records, q.Units, q.Min, q.Max, state)
	}
}
